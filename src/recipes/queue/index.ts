/**
 * A job queue. A handler may run again, but its `tx` commits once, with the job's completion.
 *
 *   queue.ts rules.ts    `queue()`: the methods and their checks; named-queue.ts types it by name
 *   producer/            `add`, `send` and `result`
 *   worker/              `work`: takes jobs, runs them, and repairs the queue
 *   steps/               `step`, `sleep`, `waitFor` and `child` inside one run
 *   room/                lets runs wait before they add data to a nearly full quota
 *   admin/               an operator's calls, also for the command, dashboard and metrics
 *   transitions/         the state machine: its table, and a function for each move of a job
 *   writes.ts            the conditions and steps that accompany a move
 *   groups.ts            finds and repairs broken groups
 *   sound-changes.ts     checks a few changes in place of a search for damage
 *   lanes.ts             a group that runs several jobs at a time
 *   urgent-jobs.ts       keeps a job with a priority from starving in its lane
 *   schedules.ts         stored schedules
 *   fan-out.ts           `fanOut`; steps/ does its work
 *   parents.ts           the step by which a child tells its parent of its end
 *   separate-data.ts     large data in a row of their own
 *   timeline.ts          a job's steps as `inspect` shows them
 *   tracing.ts metrics.ts   spans and figures for OpenTelemetry
 *   lookup.ts            finds a job by its id
 *
 * `../format` has the keys and values.
 */

export { NAME } from '../arguments.ts';
export { failureOf, type JobStatus, jobOf, Keys, orderOf, statusFor } from '../format/index.ts';
export {
  cancelJob,
  discardAllJobs,
  discardJob,
  type RescheduleOptions,
  type RetryOptions,
  type RetryReport,
  rescheduleJob,
  retryAllJobs,
  retryJob,
  setPaused,
} from './admin/actions.ts';
export {
  type CancelOptions,
  cancelWithChildren,
} from './admin/children.ts';
export { CLEARED_STATES, type ClearedState, type ClearOptions, clearJobs } from './admin/clear.ts';
export {
  type CountsOptions,
  type QueueCounts,
  type QueueSummary,
  queueNames,
} from './admin/counts.ts';
export { type ErrorGroup, forecastRetry, groupFailures, withError } from './admin/failures.ts';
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
} from './admin/listing.ts';
export { isNewestCursor } from './admin/newest.ts';
export { type ParentProgress, progressText, withProgress } from './admin/parent-progress.ts';
export {
  countDone,
  NOT_SENT,
  type QueueReport,
  type RunReport,
  reportOn,
  reportOnSchedules,
  type ScheduleReport,
} from './admin/report.ts';
export { explainLeft } from './admin/retry-plan.ts';
export { type FanOutOptions, type FanOutResult, fanOut } from './fan-out.ts';
export { addToFamily, classify, type Family, groupRepair } from './groups.ts';
export { JOB_STATES, type JobState, type QueueStore } from './lookup.ts';
export {
  type JobId,
  type JobTypes,
  type NamedHandlers,
  type NamedJob,
  type NamedQueue,
  namedQueue,
} from './named-queue.ts';
export type { Deduplication } from './producer/deduplication.ts';
export type { AddOptions, JobOptions } from './producer/options.ts';
export type { AddOutcome } from './producer/producer.ts';
export { type SendOptions, type SendOutcome, sendEvent } from './producer/send.ts';
export { type Queue, type QueueOptions, queue } from './queue.ts';
export type { Schedule, ScheduleSpec, SchedulesOptions } from './schedules.ts';
export { StepError } from './steps/step-error.ts';
export type { TimelineEntry } from './timeline.ts';
export { restore } from './transitions/moves.ts';
export type {
  CheckpointRun,
  ChildOptions,
  FailedAttempt,
  Job,
  JobHandler,
  JobHandlers,
  JobRun,
  QueueWorker,
  StepOptions,
  StepRun,
  WaitOptions,
  WorkOptions,
} from './worker/context.ts';
export { markOf } from './writes.ts';
