import { setTimeout as sleep } from 'node:timers/promises';
import { KvError } from '../api/index.ts';
import { eitherOf, hasCode, traitsOf } from '../client/internal.ts';
import { grouped } from './arguments.ts';
import { warn } from './failures.ts';
import { RECIPE_LIMITS } from './limits.ts';

/* The time limit of a run, and the bounds on its repetition, for `once`, `schedule` and jobs. */

/** The time limit of one run. */
interface RunLimit {
  /** Names the run in the warning. */
  readonly what: string;
  readonly timeoutMs: number | undefined;
  /** Names the work in its error. Default: the handler. */
  readonly subject?: string;
}

/** Calls `onTimeout` at the limit. A run without one is reported if it seems to hang. */
export function startRunTimer(
  { what, timeoutMs, subject = 'the handler' }: RunLimit,
  onTimeout: (reason: Error) => void,
): NodeJS.Timeout {
  return setTimeout(() => {
    if (timeoutMs === undefined) {
      const said = `${what}: still runs after ${RECIPE_LIMITS.stallMs / 60_000} minutes`;
      const kind = { type: 'QuorateWarning', code: 'QUORATE_STALL' };
      return process.emitWarning(`${said}; set timeoutMs to end a run that hangs`, kind);
    }
    const said = `${subject} took longer than its timeoutMs of ${grouped(timeoutMs)}`;
    onTimeout(new DOMException(said, 'TimeoutError'));
  }, timeoutMs ?? RECIPE_LIMITS.stallMs).unref();
}

/**
 * Calls `work` with `given` and a signal. At the limit, it aborts that signal and rejects at once,
 * because the work may hang.
 * @throws the reason of an abort, if the work has taken the signal: it may have returned early.
 */
export async function runInTime<Given extends object, T>(
  limit: RunLimit,
  outer: AbortSignal,
  given: Given,
  work: (run: Given & { readonly signal: AbortSignal }) => T | Promise<T>,
): Promise<T> {
  outer.throwIfAborted();
  const late = limit.timeoutMs === undefined ? undefined : new AbortController();
  const { signal, release } = eitherOf(outer, late?.signal);
  let timer: NodeJS.Timeout | undefined;
  let isSignalTaken = false;
  const run = {
    ...given,
    get signal(): AbortSignal {
      isSignalTaken = true;
      return signal;
    },
  };
  try {
    const result = await new Promise<T>((resolve, reject) => {
      timer = startRunTimer(limit, (reason) => {
        reject(reason);
        late?.abort(reason);
      });
      Promise.resolve(work(run)).then(resolve, reject);
    });
    if (isSignalTaken) outer.throwIfAborted();
    return result;
  } finally {
    clearTimeout(timer);
    release();
  }
}

/** Work that has returned may have obeyed the stop through the caller's own signal. */
export function warnIfStopped(what: string, { aborted, reason }: AbortSignal): void {
  // After a loss, the fence prevents the commit.
  if (!aborted || reason instanceof KvError) return;
  const advice = 'work that can stop halfway must use the signal of its argument';
  warn(what, `the work returned after a stop, and counts as done; ${advice}`);
}

/** True if a read after a timeout is so slow that the run probably waited for the store. */
export async function isStoreSilent(read: () => Promise<unknown>): Promise<boolean> {
  const askedMs = performance.now();
  await read();
  return performance.now() - askedMs >= RECIPE_LIMITS.outageMsMin;
}

/** True if the store has caused this error or loss, and not a pause or a deletion. */
export function isOfStore(error: unknown): boolean {
  const isEcho = hasCode(error, 'LEASE_LOST', 'CANCELLED_UNKNOWN');
  return isEcho ? isOfStore(error.cause) : traitsOf(error).blame === 'store';
}

/** Counts the faults of one piece of work. Work that always causes one must end. */
export class Attempts {
  /** Calls of the work. */
  runs = 0;
  readonly #counts = { loss: 0, error: 0, outage: 0 };

  /** Counts a loss or an error of the store. Returns the final error, or null for another run. */
  count(what: string, cause: unknown): KvError | null {
    const { blame, retry } = traitsOf(cause);
    const isLoss = blame === 'lease';
    const isOutage = isLoss ? isOfStore(cause) : retry === 'space';
    const kind = isOutage ? 'outage' : isLoss ? 'loss' : 'error';
    const count = ++this.#counts[kind];
    if (count < RECIPE_LIMITS.faultsMax[kind]) return null;
    if (cause instanceof KvError && !isLoss) return cause;
    const said = `${what}: interrupted ${count} times; raise leaseTtlMs and call again`;
    const isInDoubt = cause instanceof KvError && cause.outcome === 'unknown';
    return new KvError(isInDoubt ? cause.code : 'LEASE_LOST', said, { cause });
  }

  /** The pause after an error of the store. @throws AbortError */
  async pause(signal: AbortSignal | undefined): Promise<void> {
    const { retryPauseMs, retryPauseMsMax } = RECIPE_LIMITS;
    const pauseMs = retryPauseMs * 2 ** (this.#counts.error + this.#counts.outage);
    await sleep(Math.min(pauseMs, retryPauseMsMax), null, { signal });
  }
}
