import type { Condition } from '../../../client/index.ts';
import { backoffMs, warnOnce } from '../../../io/index.ts';
import { type Located, type StoredJob, statusOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { fenceOf, requeue, woken } from '../moves.ts';
import { type WorkerContext, write } from './context.ts';
import { putBack } from './failed-runs.ts';
import { enterLane } from './lane-upkeep.ts';

/*
 * A take moves keys, and cannot look into jobs. So a worker puts back a job that must not begin
 * yet. That counts neither a run nor an attempt.
 */

/** Null if the job may begin. Otherwise the promise resolves when it has gone back. */
export function deferIfNeeded(context: WorkerContext, taken: Located): Promise<unknown> | null {
  const { job } = taken;
  if (context.names?.has(job.name) === false) return deferUnknown(context, taken);
  if (job.after !== undefined) return deferSuccessor(context, taken, job.after);
  if (job.limit === undefined) return null;
  if (job.group === null) return enterLane(context, taken, job.limit);
  // A debounced job has got a new delay in its lane. A worker's clock may be a little behind.
  const isEarly = job.isReplaced === true && Number(job.dueMs) > Date.now();
  return isEarly ? putBack(context, { ...taken, job: { ...job, isReplaced: undefined } }) : null;
}

/** During a deployment, another worker will know the name soon. */
function deferUnknown(context: WorkerContext, { entry, job }: Located): Promise<void> {
  const error =
    job.name === undefined
      ? 'a worker has no handler "default", for jobs without a name'
      : `a worker has no handler for the name ${JSON.stringify(job.name)}`;
  const advice = 'such jobs wait for a worker that has one';
  warnOnce('QUORATE_UNKNOWN_JOB', `${context.keys.what}: ${error}; ${advice}`);
  return putBack(context, { entry, job: { ...deferred(job), error, stack: undefined } });
}

/** The end of the earlier job wakes this one (job-ends.ts), unless an old worker has run it. */
async function deferSuccessor(context: WorkerContext, taken: Located, id: string): Promise<void> {
  const { clerk, keys, signal } = context;
  const { entry, job } = taken;
  const status = await clerk.getEntry(keys.id(id), withoutTimeout(signal));
  if (status === null || statusOf(keys, status).state !== 'pending') {
    // While a job has `after`, an `add` may replace its data although it is taken.
    return await putBack(context, {
      entry,
      job: { ...job, after: undefined, deferrals: undefined },
    });
  }
  const compares: Condition[] = [fenceOf(taken), fenceOf({ entry: status })];
  const success = requeue(keys, entry.key, deferred(job));
  if (!(await write(context, { compares, success })).succeeded) await putBack(context, taken);
}

function deferred(job: StoredJob): StoredJob {
  const { deferrals = 0 } = job;
  const dueMs = Date.now() + backoffMs(deferrals, QUEUE_LIMITS.deferralPause);
  return { ...woken(job), dueMs, deferrals: deferrals + 1 };
}
