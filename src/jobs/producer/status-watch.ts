import type { Clerk, WatchEvent } from '../../client/index.ts';
import { hasCode } from '../../client/internal.ts';
import { onAbort } from '../../io/index.ts';
import { contextOf, perClerk, withoutTimeout } from '../../work/index.ts';
import { revisionOf, untilChange } from '../records/changes.ts';

/** More callers of `result` share a watch. */
export const OWN_WATCHES_MAX = 256;

interface Wait {
  /** A key below the prefix. */
  readonly span: string;
  readonly after: number;
  readonly signal: AbortSignal | undefined;
}

type IsWanted = (events: readonly WatchEvent[]) => boolean;

/** The waits of one clerk for the jobs of one queue. */
interface Waits {
  count: number;
  shared: SharedWatch | null;
}

/** By namespace and queue. */
const waitsOf = perClerk(() => new Map<string, Waits>());

/**
 * Like `untilChange`, but many callers share one watch of the prefix. A few callers watch their own
 * keys, because a shared watch also receives the results of all other processes.
 */
export async function untilStatus(
  clerk: Clerk,
  { prefix, ...wait }: Wait & { readonly prefix: string },
  isWanted: IsWanted,
): Promise<void> {
  const context = contextOf('queue', clerk);
  const queues = waitsOf(context);
  const queue = JSON.stringify([context.core.waiters.scope, prefix]);
  const waits = queues.get(queue) ?? { count: 0, shared: null };
  queues.set(queue, waits);
  try {
    if (++waits.count > OWN_WATCHES_MAX)
      waits.shared ??= new SharedWatch(clerk, prefix, wait.after);
    const after = waits.shared === null ? wait.after : await waits.shared.until(wait, isWanted);
    if (after !== null) await untilChange(clerk, { ...wait, after }, isWanted);
  } finally {
    if (--waits.count === 0) queues.delete(queue);
    if (waits.count < OWN_WATCHES_MAX / 2) {
      waits.shared?.close();
      waits.shared = null;
    }
  }
}

/**
 * After trouble its callers go on alone, so that each gets the error of its own watch. They fail if
 * the cluster was replaced, because a new watch would wait for a revision of the old one.
 */
class SharedWatch {
  readonly #closing = new AbortController();
  /** The reason is the watch's error. */
  readonly #ended = new AbortController();
  readonly #listeners = new Map<string, Set<(event: WatchEvent) => void>>();
  /** The listeners have got all changes up to this revision. */
  #revision: number;

  constructor(clerk: Clerk, prefix: string, after: number) {
    this.#revision = after;
    const end = (error: unknown): void => this.#ended.abort(error);
    this.#follow(clerk, prefix).then(end, end);
  }

  /** Null after a wanted change. Otherwise the revision after which the caller must watch. */
  async until({ span, after, signal }: Wait, isWanted: IsWanted): Promise<number | null> {
    const signals = [signal, this.#ended.signal];
    if (after < this.#revision || signals.some((each) => each?.aborted)) return after;
    const { promise, resolve, reject } = Promise.withResolvers<number | null>();
    const listeners = this.#listeners.get(span) ?? new Set();
    const listener = (event: WatchEvent): void => {
      try {
        if (revisionOf([event]) <= after || !isWanted([event])) return;
        resolve(null);
      } catch (error) {
        reject(error as Error);
      }
      listeners.delete(listener);
    };
    this.#listeners.set(span, listeners.add(listener));
    const leave = (): void => {
      const { reason } = this.#ended.signal;
      if (hasCode(reason, 'CLUSTER_REPLACED')) reject(reason);
      else resolve(Math.max(after, this.#revision));
    };
    const forgets = signals.map((each) => onAbort(each, leave));
    try {
      return await promise;
    } finally {
      for (const forget of forgets) forget();
      listeners.delete(listener);
      if (this.#listeners.get(span)?.size === 0) this.#listeners.delete(span);
    }
  }

  close(): void {
    this.#closing.abort();
  }

  async #follow(clerk: Clerk, prefix: string): Promise<void> {
    const options = { fromRevision: this.#revision + 1, ...withoutTimeout(this.#closing.signal) };
    for await (const { events } of await clerk.watch({ prefix }, options)) {
      for (const event of events) {
        const key = event.type === 'put' ? event.entry.key : event.key;
        for (const listener of this.#listeners.get(key) ?? []) listener(event);
      }
      this.#revision = revisionOf(events);
    }
  }
}
