/**
 * A job queue. A handler may run again, but its `tx` commits once, with the job's completion.
 *
 *   queue.ts                 `queue()`: the methods and their checks
 *   stored.ts steps.ts       keys and values; the steps that keep a group in order
 *   producer.ts              `add`, also inside a transaction
 *   worker.ts shift.ts       `work`: takes jobs while its lease lives, and stops gracefully
 *   run.ts                   one attempt: the handler, the fenced commit, the backoff
 *   upkeep.ts                delayed jobs, and the jobs of dead workers
 *   results.ts changes.ts    waiting by watches
 *   admin.ts                 counts and failed jobs, also for the command and the dashboard
 */
export {
  countJobs,
  type FailedJob,
  type FailedOptions,
  failedJobs,
  type QueueCounts,
  type QueueStore,
  queueNames,
  retryJob,
} from './admin.ts';
export type { AddOptions, AddOutcome } from './producer.ts';
export { type Queue, type QueueOptions, queue } from './queue.ts';
export type { Job, JobHandler, JobRun, WorkOptions } from './shift.ts';
export { encode, failureOf, type JobStatus, jobOf, Keys, orderOf } from './stored.ts';
