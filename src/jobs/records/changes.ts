import type { WatchEvent } from '../../client/index.ts';
import { eitherOf } from '../../client/internal.ts';
import { type Clock, onAbort } from '../../io/index.ts';
import { firstOf } from '../../lib/index.ts';

/** The pause between two looks at a state that no watch reports, and that usually ends soon. */
export const LOOK_PAUSE = { firstMs: 10, maxMs: 500 };

/** The keys that were put, and not deleted again. */
export function keysLeftBy(events: readonly WatchEvent[]): Set<string> {
  const left = new Set<string>();
  for (const event of events) {
    if (event.type === 'put') left.add(event.entry.key);
    else left.delete(event.key);
  }
  return left;
}

/** The revision of the last event. There must be one. */
export function revisionOf(events: readonly WatchEvent[]): number {
  const last = events.at(-1) as WatchEvent;
  return last.type === 'put' ? last.entry.modRevision : last.revision;
}

/** Waits until the task has ended, `ms` have passed, or the signal has aborted. */
export async function waitAtMost(
  clock: Clock,
  task: Promise<unknown>,
  ms: number | undefined,
  signal?: AbortSignal,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = ms === undefined ? undefined : clock.setTimer(ms, resolve);
  const forget = onAbort(signal, resolve);
  if (signal?.aborted !== true) await firstOf([task, promise]);
  timer?.cancel();
  forget();
}

/** Runs a wait that `cut` may end early. @throws as the wait does if `signal` aborts. */
export async function unlessCut(
  signal: AbortSignal,
  cut: AbortSignal,
  wait: (either: AbortSignal) => Promise<void>,
): Promise<void> {
  const either = eitherOf(signal, cut);
  try {
    await wait(either.signal);
  } catch (error) {
    if (signal.aborted || !cut.aborted) throw error;
  } finally {
    either.release();
  }
}
