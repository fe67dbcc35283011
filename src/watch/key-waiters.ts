import type { ChangeEvent, KeyRange, KeyValue } from '../api/index.ts';
import type { Timer } from '../io/index.ts';
import { bytesKey } from '../lib/index.ts';
import type { Follower } from './cursor.ts';
import type { WatchHub } from './hub.ts';

/** A consumer that waits until a range holds a key. Each callback must remove it. */
export interface KeyWaiter extends Pick<Follower, 'range' | 'onCompacted' | 'onFailure'> {
  onKey(first: KeyValue): void;
}

/** The range's first key at the newest revision, without its value. */
export type FirstKey = (range: KeyRange) => KeyValue | null;

/** The waiters of one range. They share one cursor of the hub. */
interface Line extends Follower {
  /** The oldest first. */
  readonly waiters: Set<KeyWaiter>;
  /** Runs while the range holds a key. */
  timer: Timer | null;
}

/**
 * Wakes one waiter for each new key, so that a key costs the same with any number of consumers. The
 * chosen one may be frozen. So if the range does not become empty, two more follow, and then all.
 */
export class KeyWaiters {
  readonly #hub: WatchHub;
  readonly #firstKey: FirstKey;
  readonly #lines = new Map<string, Line>();

  constructor(hub: WatchHub, firstKey: FirstKey) {
    this.#hub = hub;
    this.#firstKey = firstKey;
  }

  /** `first` is the range's first key now. If others wait, that key has woken one of them. */
  add(waiter: KeyWaiter, first: KeyValue | null): void {
    const name = nameOf(waiter.range);
    const line = this.#lines.get(name);
    if (line !== undefined) line.waiters.add(waiter);
    else if (first !== null) waiter.onKey(first);
    else this.#lines.set(name, this.#open(waiter));
  }

  /** Safe to call twice. */
  remove(waiter: KeyWaiter): void {
    const name = nameOf(waiter.range);
    const line = this.#lines.get(name);
    if (line === undefined || !line.waiters.delete(waiter) || line.waiters.size > 0) return;
    line.timer?.cancel();
    this.#lines.delete(name);
    this.#hub.remove(line);
  }

  #open(waiter: KeyWaiter): Line {
    const waiters = new Set([waiter]);
    const onEvents = (events: readonly ChangeEvent[]) => this.#wake(line, countNewKeys(events), 2);
    const line: Line = {
      range: waiter.range,
      prevKv: false,
      waiters,
      timer: null,
      isBlocked: () => false,
      onEvents,
      onPart: onEvents,
      onCompacted(revision) {
        for (const each of waiters) each.onCompacted(revision);
      },
      onFailure(error) {
        for (const each of waiters) each.onFailure(error);
      },
    };
    this.#hub.add(line, this.#hub.feed.revision + 1);
    return line;
  }

  /** Wakes `count` waiters now, and `laterCount` after a delay, unless the range is empty. */
  #wake(line: Line, count: number, laterCount: number): void {
    const first = this.#firstKey(line.range);
    if (first === null) {
      line.timer?.cancel();
      line.timer = null;
      return;
    }
    line.timer ??= this.#hub.clock.setTimer(this.#hub.limits.wakeMoreMs, () => {
      line.timer = null;
      this.#wake(line, laterCount, Number.POSITIVE_INFINITY);
    });
    let woken = 0;
    for (const waiter of line.waiters) {
      if (woken++ >= count) break;
      waiter.onKey(first);
    }
  }
}

/** Counts the keys that were put, and not deleted again. */
function countNewKeys(events: readonly ChangeEvent[]): number {
  const left = new Set<string>();
  for (const { type, kv } of events) {
    if (type === 'put') left.add(bytesKey(kv.key));
    else left.delete(bytesKey(kv.key));
  }
  return left.size;
}

function nameOf({ from, to }: KeyRange): string {
  return `${from.length} ${bytesKey(from)}${to === null ? '' : `-${bytesKey(to)}`}`;
}
