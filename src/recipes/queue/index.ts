/**
 * A job queue. A handler may run again, but its `tx` commits once, with the job's completion.
 *
 *   queue.ts rules.ts           `queue()`: the methods and their checks
 *   stored.ts steps.ts          keys and values; the steps that keep a group in order
 *   producer.ts tx-adds.ts      `add`, and its steps inside a transaction
 *   worker.ts shift.ts          `work`: runs jobs while its lease lives, and stops gracefully
 *     intake.ts rate.ts         takes jobs, unless the queue is empty, paused or at its rate
 *     pacer.ts solitude.ts      protect jobs from handlers that block, or kill their worker
 *   run.ts handler-tx.ts        one taken job: the handler and the fenced commit
 *     checkpoints.ts ledger.ts  `checkpoint` and `sleep`
 *     setbacks.ts               runs that end otherwise, and whether they cost an attempt
 *   sharing.ts completions.ts   jobs of one turn share a command
 *   upkeep.ts                   delayed jobs, and the jobs of dead workers
 *   healing.ts groups.ts        repairs after keys were deleted by hand
 *   results.ts changes.ts       waiting by watches
 *   admin.ts counts.ts listing.ts lookup.ts   an operator's calls, also for command and dashboard
 *   troubles.ts                 judges a queue for them and for the metrics
 */
export {
  cancelJob,
  discardAllJobs,
  discardJob,
  rescheduleJob,
  retryAllJobs,
  retryJob,
  setPaused,
} from './admin.ts';
export { type QueueCounts, type QueueSummary, queueNames } from './counts.ts';
export { emptyGroup, type Group, markOf, repairOf } from './groups.ts';
export {
  type FailedJob,
  type FailedOptions,
  failedJobs,
  inspectJob,
  type JobDetails,
  type JobPage,
  type ListedJob,
  type ListOptions,
  listJobs,
} from './listing.ts';
export { JOB_STATES, type JobState, type QueueStore } from './lookup.ts';
export type { AddOptions, AddOutcome } from './producer.ts';
export { type Queue, type QueueOptions, queue } from './queue.ts';
export type { CheckpointRun, Job, JobHandler, JobRun, WorkOptions } from './shift.ts';
export { failureOf, type JobStatus, jobOf, Keys, orderOf, statusFor } from './stored.ts';
export { type QueueReport, reportOn } from './troubles.ts';
