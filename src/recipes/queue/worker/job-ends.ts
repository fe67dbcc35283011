import { abortable } from '../../../io/index.ts';
import { warn } from '../../failures.ts';
import { pointedIdOf, type StoredJob } from '../../format/index.ts';
import { countEnd } from '../metrics.ts';
import { fenceOf, freeKey, requeue, useReserve, woken } from '../moves.ts';
import { type Job, type WorkerContext, write } from './context.ts';
import { delayedJob } from './wake-jobs.ts';

/* The work after the commit of a job's end. A crash skips it, and no job depends on it. */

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
  const callHook = async (): Promise<void> => {
    try {
      await options[hook]?.('error' in end ? end.error : end.result, shown());
    } catch (error) {
      warn(`${keys.what}: ${hook} threw for job ${JSON.stringify(job.id)}`, error);
    }
  };
  // A hook that hangs must not outlast `graceMs`.
  return Promise.all([abortable(callHook(), signal), releaseKey(context, job)]);
}

/** Deletes the job's deduplication key, or wakes the successor that has got that key. */
async function releaseKey(context: WorkerContext, job: StoredJob): Promise<void> {
  const { keys } = context;
  const request = freeKey(keys, job);
  if (request === null) return;
  const { results } = await write(context, {
    compares: request.compares,
    success: [...request.success, useReserve(keys, job.id)],
    failure: [{ range: keys.unique + job.deduplication }],
  });
  const [pointer] = results[0]?.type === 'range' ? results[0].entries : [];
  const next = pointer === undefined ? null : await delayedJob(context, pointedIdOf(keys, pointer));
  // Without a deferral, its own delay has not passed.
  if (next?.job.after !== job.id || next.job.deferrals === undefined) return;
  const free = { ...woken(next.job), after: undefined, deferrals: undefined };
  const success = [...requeue(keys, next.entry.key, free), useReserve(keys, job.id)];
  await write(context, { compares: [fenceOf(next)], success });
}
