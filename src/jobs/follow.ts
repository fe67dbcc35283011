import type { FollowJobOptions } from './follow/follow-job.ts';
import { methodsOf } from './follow/methods.ts';
import type { JobChanges, WatchJobsOptions } from './follow/watch-jobs.ts';
import type { JobStatus } from './format/index.ts';
import type { JobId } from './named-queue.ts';
import type { Queue } from './queue.ts';

export type { FollowJobOptions } from './follow/follow-job.ts';
export type { JobChange, JobChanges, WatchJobsOptions } from './follow/watch-jobs.ts';

/**
 * Gives a job's present status, and then each different one, in any process. The last is `done`,
 * `failed`, or null if the job is cancelled or unknown. It waits through outages. If the history
 * was compacted meanwhile, it skips to the present status. Stop it with `break` or a signal. `jobs`
 * is the result of `queue` or `namedQueue`.
 * @throws the signal's reason; KvError if the clerk is closed or refused, or CLUSTER_REPLACED.
 * @example
 * for await (const status of followJob(jobs, 'import-7', { signal })) {
 *   console.log(status?.state === 'pending' ? status.progress : status);
 * }
 */
export function followJob<Result = unknown, ResultOfName = unknown>(
  jobs: Pick<Queue<unknown, Result>, 'status'>,
  id: JobId<ResultOfName>,
  options: FollowJobOptions = {},
): AsyncGenerator<JobStatus<Result & ResultOfName> | null, void, undefined> {
  // The types of stored values are not checked.
  return methodsOf('followJob', jobs).followJob(id, options) as never;
}

/**
 * Gives each change of the statuses of a queue's jobs once and in order, in any process. It waits
 * through outages, and fetches a batch only when you ask for it. Stop it with `break` or a signal.
 * Closing the clerk ends it too, without an error. `jobs` is the result of `queue` or `namedQueue`.
 * @throws KvError COMPACTED, CLUSTER_REPLACED or FUTURE_REVISION if it would have to skip changes;
 *   the signal's reason.
 * @example
 * for await (const { changes } of await watchJobs(jobs, { signal })) {
 *   for (const { id, status } of changes) console.log(id, status?.state);
 * }
 */
export async function watchJobs<Result = unknown>(
  jobs: Pick<Queue<unknown, Result>, 'status'>,
  options: WatchJobsOptions = {},
): Promise<AsyncGenerator<JobChanges<Result>, void, undefined>> {
  return (await methodsOf('watchJobs', jobs).watchJobs(options)) as never;
}
