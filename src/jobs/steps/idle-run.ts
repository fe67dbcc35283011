import { hasOtherListener, repeatEvery, sleepOrThrow } from '../../io/index.ts';
import { withoutTimeout } from '../../work/index.ts';
import { runsOf, type StoredIdleMark } from '../format/index.ts';
import { untilChange } from '../records/changes.ts';
import { bytesOfJob } from '../records/depth.ts';
import { linesOf } from '../records/lanes.ts';
import { firstEntries } from '../run/context.ts';
import { Postponement } from '../run/failed-runs.ts';
import { SLOT_LOOK_MS } from '../run/slots.ts';
import type { Call } from './checkpoint-store.ts';
import { IdleMark } from './idle-mark.ts';

/*
 * Each run replays all calls of its handler. If each of many children woke the job, the work would
 * grow with the square of their number. Waking it less often would delay a handler that races them.
 * So such a run becomes *idle* instead: it keeps its job, lends its slot, and waits in memory. It
 * is suspended after a quiet time that grows with the cost of its replay.
 */

/** A run waits in memory if it has so many children, and its job has had so many runs. */
export const IDLE_CALLS_MIN = 16;
export const IDLE_RUNS_MIN = 4;
/** It is suspended if nothing has arrived for so long for each call or item. */
const IDLE_MS_PER_CALL = 60_000;
/** A run stays in memory so long after one of its parallel branches got an outcome. */
export const BRANCH_WAIT_MS = 250;

/** Decides whether one call of a handler waits in memory, and ends that wait. */
export class IdleRun {
  /** False once the run must be suspended as usual. */
  isAllowed = true;
  /** Called when the run may no longer be idle. */
  onDisplaced = (): void => {};
  readonly #call: Call;
  readonly #mark: IdleMark;
  /** Its calls of `child` and `fanOut`, and the keys of the open ones. */
  #calls = 0;
  readonly #open = new Set<string>();
  /** The items of its calls of `fanOut`, and their length as JSON. */
  #items = 0;
  #itemCharacters = 0;
  #progressMs: number | null = null;
  #isIdle = false;
  /** Set once the run looks for jobs that need its place. */
  #closing: AbortController | null = null;
  #ending: Promise<void> | null = null;

  constructor(call: Call) {
    this.#call = call;
    this.#mark = new IdleMark(call);
  }

  noteCall(key: string): void {
    this.#calls++;
    this.#open.add(key);
  }

  /** True if no other call is open. */
  noteEnd(key: string): boolean {
    this.#open.delete(key);
    return this.#open.size === 0;
  }

  noteItems({ count, characters }: { count: number; characters: number }): void {
    this.#items += count;
    this.#itemCharacters += characters;
  }

  /** An event has arrived, or `fanOut` has started children. */
  noteProgress(): void {
    this.#progressMs = Date.now();
  }

  /** False if the run must be suspended while it waits for children. */
  keep(hasWideFanOut: boolean, storedBytes: number): boolean {
    if (!this.isAllowed || this.#progressMs === null) return false;
    const calls = this.#calls;
    const wakesOften = calls >= IDLE_CALLS_MIN && runsOf(this.#call.taken.job) >= IDLE_RUNS_MIN;
    if (!hasWideFanOut && !wakesOften) return false;
    if (Date.now() - this.#progressMs > (calls + this.#items) * IDLE_MS_PER_CALL) return false;
    // The handler may release a connection at the suspension, and its children may need that.
    if (this.#call.activity.usesSignal && hasOtherListener(this.#call.stop.signal)) return false;
    const size = calls * bytesOfJob() + this.#itemCharacters + storedBytes;
    if (!this.#call.slot.lendIdle(size)) return false;
    this.#setIdle(true);
    // The timer also warns of a run that hangs.
    this.#call.restartTimer();
    if (this.#closing === null) this.#followLimits();
    return true;
  }

  /** Call it in place of a suspension. If the mark cannot be stored, the run is suspended. */
  showAsDelayed(waits: StoredIdleMark): void {
    this.#mark.put(waits, () => this.#displace());
  }

  /** Resolves when the run has a slot again, or has ended. Null unless it is idle. */
  end(): Promise<void> | null {
    if (this.#isIdle) this.#ending ??= this.#reclaim();
    return this.#ending;
  }

  close(): void {
    this.#closing?.abort();
    void this.#mark.remove();
    this.#setIdle(false);
  }

  async #reclaim(): Promise<void> {
    const { context, slot, interrupt } = this.#call;
    const look = (): void => void this.#leaveToOthers().catch(interrupt);
    const timer = repeatEvery(context.clock, SLOT_LOOK_MS, look);
    try {
      await Promise.all([slot.reclaim(false), this.#mark.remove()]);
    } finally {
      timer.cancel();
      this.#ending = null;
      this.#setIdle(false);
    }
  }

  /** Long jobs fill this worker. Another one may be free, unless ready jobs wait too. */
  async #leaveToOthers(): Promise<void> {
    const { ready, workers } = this.#call.context.keys;
    const ending = this.#ending;
    const mayBeFree = !(await this.#has(ready, 1)) && (await this.#has(workers, 2));
    if (mayBeFree && this.#ending === ending) this.#call.interrupt(new Postponement(Date.now()));
  }

  /** A taken job counts for `globalConcurrency` and occupies its lane, also while it is idle. */
  #followLimits(): void {
    const { context, taken, interrupt } = this.#call;
    const { keys, options } = context;
    const { limit } = taken.job;
    this.#closing = new AbortController();
    const { signal } = this.#closing;
    const prefixes = options.globalConcurrency === undefined ? [] : [keys.ready];
    if (limit !== undefined) prefixes.push(linesOf(keys, limit));
    for (const prefix of prefixes)
      this.#giveWayTo(prefix, signal).catch((error) => signal.aborted || interrupt(error));
  }

  /** Ends the idle time as soon as jobs stay below this prefix. */
  async #giveWayTo(prefix: string, signal: AbortSignal): Promise<void> {
    const { clerk, clock } = this.#call.context;
    do {
      const { revision: after } = await clerk.range(prefix, withoutTimeout(signal));
      if (!(await this.#has(prefix, 1)))
        await untilChange(clerk, { span: { prefix }, after, signal }, () => true);
      await sleepOrThrow(clock, BRANCH_WAIT_MS, signal);
    } while (!(await this.#has(prefix, 1)));
    this.#displace();
  }

  #displace(): void {
    this.isAllowed = false;
    this.onDisplaced();
  }

  /** True if the prefix has at least so many keys. */
  async #has(prefix: string, limit: number): Promise<boolean> {
    const reader = { ...this.#call.context, signal: this.#call.stop.signal };
    return (await firstEntries(reader, { prefix }, { keysOnly: true, limit })).length === limit;
  }

  /** An idle run must look neither slow to operators, nor stalled to its worker. */
  #setIdle(isIdle: boolean): void {
    if (this.#isIdle === isIdle) return;
    this.#isIdle = isIdle;
    this.#call.stalls.count('handlers', isIdle ? -1 : 1);
    this.#call.activity.sinceMs = isIdle ? null : Date.now();
  }
}
