import { abortable, onAbort } from '../../io/index.ts';
import { warn } from '../../work/index.ts';
import { pointedIdOf, type StoredJob } from '../format/index.ts';
import { countEnd } from '../records/metrics.ts';
import { freeKey, RETRIES_MAX } from '../records/writes.ts';
import { wakeSuccessor } from '../transitions/moves.ts';
import { waitReasonOf } from '../transitions/wait-reason.ts';
import { accessOf, type Job, reserveWrite, type WorkerContext } from './context.ts';
import { delayedJob } from './wake-jobs.ts';

/* The work after the commit of a job's end. A crash skips it, and no job depends on it. */

/** A hook that takes so long causes a warning. */
const SLOW_HOOK_MS = 60_000;

type End = { readonly result: unknown } | { readonly error: unknown };

/** `shown` makes the argument of a hook. Null if there is nothing to wait for. */
export function afterEnd(
  context: WorkerContext,
  job: StoredJob,
  end: End,
  shown: () => Job,
): Promise<unknown> | null {
  const { keys, options, signal } = context;
  const hook = 'error' in end ? 'onFailed' : 'onCompleted';
  countEnd(keys, job, 'error' in end ? 'failed' : 'completed');
  if (options[hook] === undefined && job.deduplication === undefined) return null;
  const call = () => options[hook]?.('error' in end ? end.error : end.result, shown());
  const called = callHook(context, hook, job.id, call).catch((error: unknown) =>
    warn(`${keys.what}: ${hook} threw for job ${JSON.stringify(job.id)}`, error),
  );
  // A hook that hangs must not outlast `graceMs`.
  return Promise.all([abortable(called, signal), releaseKey(context, job, 'error' in end)]);
}

/** Warns if the hook is slow, unless its worker has ended. @throws as the hook does. */
export async function callHook(
  { clock, keys, signal }: WorkerContext,
  hook: string,
  id: string,
  call: () => unknown,
): Promise<void> {
  const timer = clock.setTimer(SLOW_HOOK_MS, () => {
    const what = `${hook} for job ${JSON.stringify(id)}`;
    const said = `has not ended after ${SLOW_HOOK_MS / 1_000} seconds, and holds up its worker`;
    warn(keys.what, `${what} ${said}. Give the calls in ${hook} a timeout`);
  });
  const forget = onAbort(signal, () => timer.cancel());
  if (signal.aborted) timer.cancel();
  try {
    await call();
  } finally {
    timer.cancel();
    forget();
  }
}

/**
 * Deletes the job's deduplication key, or wakes the successor that has got that key. A failed job
 * keeps the key, which blocks nothing then. It shows `retry` that no newer job has been added.
 */
async function releaseKey(
  context: WorkerContext,
  job: StoredJob,
  hasFailed: boolean,
): Promise<void> {
  const { keys } = context;
  const request = freeKey(keys, { ...job, after: undefined });
  if (request === null) return;
  if (!hasFailed && (await reserveWrite(context, job.id, request))) return;
  const successor = await accessOf(context).read(keys.unique + job.deduplication, pointedIdOf);
  if (successor === null) return;
  // An edit can move the successor meanwhile.
  for (let tries = 0; tries < RETRIES_MAX; tries++) {
    const next = await delayedJob(context, successor);
    // Without a deferral, its own delay has not passed.
    if (next?.job.after !== job.id || waitReasonOf(next.job).type !== 'predecessor') return;
    if (await reserveWrite(context, job.id, wakeSuccessor(keys, next, Date.now()))) return;
  }
}
