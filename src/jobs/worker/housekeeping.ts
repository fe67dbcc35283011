import { traitsOf } from '../../client/internal.ts';
import { sleepOrThrow } from '../../io/index.ts';
import { warn, withoutTimeout } from '../../work/index.ts';
import { clearJobs } from '../actions/clear.ts';
import { pointedIdOf, statusOf } from '../format/index.ts';
import { fenceOf } from '../records/writes.ts';
import { accessOf, reserveWrite, type WorkerContext } from '../run/context.ts';
import { DEFERRAL_PAUSE } from '../transitions/wait-reason.ts';
import { type Assignment, MAINTENANCE_MS_PER_READ, MAINTENANCE_PAUSE_MS_MAX } from './roles.ts';

/* The keeper's periodic deletions. A pause grows with the keys that its round has read. */

/** Discards the jobs that failed more than `keepFailedMs` ago. */
export function expireFailedJobs(
  context: WorkerContext,
  { signal }: Assignment,
  keepFailedMs: number,
): Promise<never> {
  const { clerk, keys } = context;
  const pauseMs = Math.min(
    Math.max(DEFERRAL_PAUSE.firstMs, keepFailedMs / 10),
    MAINTENANCE_PAUSE_MS_MAX,
  );
  return repeat(context, signal, pauseMs, async () => {
    const count = await accessOf(context, signal).count({ prefix: keys.failed });
    const old = { ...withoutTimeout(signal), olderThanMs: keepFailedMs };
    return count === 0 ? 0 : count - (await clearJobs(clerk, keys, ['failed'], old));
  });
}

/** Deletes the deduplication keys that a crash has left. They block no `add`. */
export async function deleteStaleKeys(context: WorkerContext, own: Assignment): Promise<never> {
  const { clock, keys } = context;
  const { signal } = own;
  const queue = accessOf(context, signal);
  await sleepOrThrow(clock, MAINTENANCE_PAUSE_MS_MAX, signal);
  return await repeat(context, signal, MAINTENANCE_PAUSE_MS_MAX, async () => {
    let reads = 0;
    for await (const entry of queue.scan(keys.unique)) {
      const id = pointedIdOf(keys, entry);
      const status = await queue.read(keys.id(id), statusOf);
      reads++;
      if (status !== null && status.state !== 'done') continue;
      await reserveWrite(context, id, {
        compares: [fenceOf({ entry })],
        success: [{ delete: entry.key }],
      });
    }
    return reads;
  });
}

/** `round` returns the number of keys that the next one will read again. */
async function repeat(
  { clock, keys }: WorkerContext,
  signal: AbortSignal,
  pauseMs: number,
  round: () => Promise<number>,
): Promise<never> {
  for (;;) {
    const keyCount = await round().catch((error: unknown) => {
      const { blame, retry } = traitsOf(error);
      if (signal.aborted || (retry === 'never' && blame !== 'input')) throw error;
      warn(`${keys.what}: deleting old keys failed, and the worker will try again`, error);
      return 0;
    });
    await sleepOrThrow(clock, Math.max(pauseMs, keyCount * MAINTENANCE_MS_PER_READ), signal);
  }
}
