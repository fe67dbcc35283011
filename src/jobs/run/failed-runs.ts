import { KvError } from '../../api/index.ts';
import type { Condition, Step } from '../../client/index.ts';
import { hasCode, isStoreSilent, warn } from '../../work/index.ts';
import {
  attemptsOf,
  fanOutOrder,
  ifReadable,
  type JobAddress,
  type Keys,
  type Located,
  orderOf,
  runsOf,
  type Section,
  STORED_NAMES_MAX,
  type StoredJob,
  storedStatusOf,
} from '../format/index.ts';
import { givenGroup, withoutLane } from '../records/lanes.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { countEnd } from '../records/metrics.ts';
import { tellParent } from '../records/parents.ts';
import {
  lacksData,
  lostDataError,
  rejoined,
  separated,
  withData,
} from '../records/separate-data.ts';
import { detailsOf, failedStepsOf, StepError } from '../records/step-error.ts';
import { markSuspension } from '../records/writes.ts';
import {
  afterRun,
  along,
  backOff,
  type Changes,
  fail,
  type Move,
  putBack,
  suspend,
} from '../transitions/moves.ts';
import { accessOf, type Job, type WorkerContext, withOptions, write } from './context.ts';
import { stackOf, textOf } from './error-text.ts';
import { writeFailure } from './failure-queue.ts';
import { afterEnd, callHook } from './job-ends.ts';
import { type Blame, type NextState, nextState, type RunEnd } from './retry-policy.ts';

/* Stores the end of a run that has not completed its job. retry-policy.ts makes the decisions. */

/** The waits of a suspended run. */
interface Suspension {
  readonly fields: Pick<StoredJob, 'sleep' | 'retryingStep' | 'waitsFor'>;
  /** The run has seen all events up to this revision. Absent if it awaits none. */
  readonly eventsRevision?: number | undefined;
  /** They hold until a child of `fanOut` ends that should wake the job. */
  readonly conditions?: readonly Condition[];
  /** See recent-suspensions.ts. */
  readonly needsMark: boolean;
}

/** Thrown to end a run until a wall time. */
export class Postponement extends Error {
  readonly dueMs: number;
  readonly suspension: Suspension | null;

  constructor(dueMs: number, suspension: Suspension | null = null) {
    const isForEvent = suspension?.fields.waitsFor !== undefined;
    super(
      `the job goes on ${isForEvent ? 'after an event' : `at ${new Date(dueMs).toISOString()}`}`,
    );
    this.dueMs = dueMs;
    this.suspension = suspension;
  }
}

export function retryPolicyOf({ options, random }: WorkerContext): Parameters<typeof nextState>[2] {
  return { ...options, nowMs: Date.now(), jitter: random() };
}

/** The job after further calls of its handler. `progress` is their last report. */
export function afterRuns(
  job: StoredJob,
  runs: number,
  hasProgress: boolean,
  progress: unknown,
): StoredJob {
  const { counters } = nextState(job, { type: 'stop', hasProgress }, { nowMs: 0, jitter: 0 });
  const rechecks = hasProgress ? undefined : job.rechecks;
  return afterRun(job, { runs: runsOf(job) + runs, ...counters, rechecks, progress }, Date.now());
}

/** Returns a changed job to the queue. False if the job has moved on. */
export async function returnJob(
  context: WorkerContext,
  taken: Located,
  changes: Changes<'putBack'> = {},
): Promise<boolean> {
  return (await write(context, putBack(context.keys, taken, changes, Date.now()))).succeeded;
}

/** Delays a job, or makes it ready if an event has just arrived. Null unless it is delayed now. */
export async function postpone(
  context: WorkerContext,
  taken: Located,
  { dueMs, suspension }: Postponement,
  kept: Pick<StoredJob, 'lingerMs' | 'suspendedBy'> = {},
): Promise<Located | null> {
  const { keys } = context;
  const end = { type: 'postponed', dueMs, hasProgress: false } as const;
  const { counters } = nextState(taken.job, end, retryPolicyOf(context));
  const { hasSeparateData, steps } = separated(keys, taken);
  const changes = { ...kept, ...counters, dueMs, ...suspension?.fields, hasSeparateData };
  const job = { ...taken.job, ...changes };
  const order = orderOf(taken.entry.key);
  const compares = [...(suspension?.conditions ?? [])];
  if (suspension?.eventsRevision !== undefined) {
    const key = { prefix: keys.checkpointsOf(job.id, order, 'events') };
    compares.push({ key, is: 'less', modRevision: suspension.eventsRevision + 1 });
  }
  const move = suspend(keys, taken, changes, Date.now());
  steps.push(...markSuspension(keys, job));
  const { succeeded, revision } = await write(context, along(move, steps, compares));
  const entry = { key: keys.dueAt(dueMs) + order, modRevision: revision };
  if (succeeded) return { entry, job: withoutLane(job) };
  if (compares.length === 0) return null;
  const nowMs = Date.now();
  const due = { ...kept, ...counters, dueMs: Math.min(dueMs, nowMs), suspendedBy: undefined };
  await write(context, suspend(keys, taken, due, nowMs));
  return null;
}

/** Reads a job's separate data, if it has any. */
async function loaded(context: WorkerContext, { entry, job }: Located): Promise<Located> {
  return { entry, job: await withData(accessOf(context), job, orderOf(entry.key)) };
}

/** Returns the jobs with their data. One whose data are gone fails, unless it has ended. */
export async function loadOrFail(
  context: WorkerContext,
  jobs: readonly Located[],
): Promise<Located[]> {
  const all = await Promise.all(jobs.map((taken) => loaded(context, taken)));
  for (const taken of all.filter(({ job }) => lacksData(job)))
    await recordError(context, taken, lostDataError(context.keys, taken), 'final');
  return all.filter(({ job }) => !lacksData(job));
}

/** True if the work that has just run out of time probably waited for the store. */
export function isInOutage(context: WorkerContext, signal: AbortSignal): Promise<boolean> {
  return isStoreSilent(context.clock, () => accessOf(context, signal).get(context.keys.paused));
}

/** Records that the job's worker is gone. */
export async function recordLostWorker(
  context: WorkerContext,
  found: Located,
  worker: string,
): Promise<void> {
  const { keys } = context;
  const taken = await loaded(context, found);
  const { entry } = taken;
  const order = orderOf(entry.key);
  const rowsOfRun = async (section: Section, keysOnly: boolean, of = order) => {
    const span = { prefix: keys.checkpointsOf(taken.job.id, of, section) };
    const { entries } = await accessOf(context).range(span, { keysOnly });
    return entries.filter(({ modRevision }) => modRevision > entry.modRevision);
  };
  const hasProgress =
    (await rowsOfRun('steps', true)).length > 0 ||
    (Boolean(taken.job.deaths) && (await rowsOfRun('waits', true, fanOutOrder(order))).length > 0);
  // Only the status has the reports of the lost run.
  const row = await accessOf(context).get(keys.id(taken.job.id));
  const status = row && ifReadable(() => storedStatusOf(keys, row));
  const { progress } = status?.state === 'pending' ? status : taken.job;
  const counted = afterRuns(taken.job, 1, hasProgress, progress);
  // Many jobs can be in a pause when their worker dies. An attempt that has failed clears them.
  const attemptRows = counted.deaths ? await rowsOfRun('retries', false) : [];
  const isCleared = attemptRows.some((row) => attemptsOf(keys, row).stack !== undefined);
  const job = { ...counted, deaths: isCleared ? undefined : counted.deaths };
  const error = new KvError(
    'LEASE_LOST',
    'its worker died, or was silent for longer than leaseTtlMs',
  );
  const end = { type: 'workerLost', wasAlone: job.aloneIn === worker, hasProgress } as const;
  await recordError(withOptions(context, job.policy), { entry, job }, error, end);
}

/** Delays the job or fails it, and tells the application. Does nothing if the job has moved on. */
export async function recordError(
  context: WorkerContext,
  taken: Located,
  error: unknown,
  cause: Blame | RunEnd,
): Promise<void> {
  const { keys, options } = context;
  const end: RunEnd =
    typeof cause === 'string' ? { type: 'error', blame: cause, hasProgress: false } : cause;
  const next = nextState(taken.job, end, retryPolicyOf(context));
  const steps = failedStepsOf(error).slice(0, STORED_NAMES_MAX);
  const text = (steps.length > 0 ? `step ${JSON.stringify(steps[0])}: ` : '') + textOf(error);
  const job = { ...taken.job, ...next.counters };
  const { id, attempts: failedAttempts } = job;
  const hasFailed = next.action === 'fail';
  const place = { entry: taken.entry, job };
  const data = hasFailed ? rejoined(keys, place) : separated(keys, place);
  const changes = {
    ...next.counters,
    stack: end.type === 'workerLost' ? undefined : stackOf(error),
    errorFields: end.type === 'workerLost' ? undefined : detailsOf(error),
    errorMs: Date.now(),
    error: text,
    hasSeparateData: data.hasSeparateData,
  };
  const failedSteps = steps.length > 0 ? steps : undefined;
  const told = hasFailed ? tellParent(keys, job, { code: 'JOB_FAILED', message: text }) : [];
  const store = (more: readonly Step[]) => {
    if (!hasFailed) {
      const move = backOff(keys, taken, { ...changes, dueMs: next.dueMs }, Date.now());
      return write(context, along(move, more));
    }
    const last = { ...changes, failedSteps };
    const moveFor = (cleanUp: JobAddress | null): Move =>
      along(fail(keys, taken, { ...last, cleanUp }, Date.now()), more);
    return writeFailure(context, moveFor, taken, last);
  };
  const { succeeded } = await store([...data.steps, ...told]).catch(async (refusal: unknown) => {
    if (told.length === 0 || !hasCode(refusal, 'PERMISSION_DENIED')) throw refusal;
    const outcome = await store(data.steps);
    const said = 'has failed, but its parent will notice that only later';
    const why = "the worker's user may not write to the parent's queue";
    warn(`${keys.whatJob(id)} ${said}, because ${why}`, refusal);
    return outcome;
  });
  if (!succeeded) return;
  const attempt = next.action === 'delay' ? failedAttempts + 1 : failedAttempts;
  const shown = (): Job => ({ ...shownJob(place, 0), attempt });
  if (!hasFailed) countEnd(keys, job, 'retried');
  const ended = hasFailed ? afterEnd(context, job, { error }, shown) : null;
  // A call of `child` has no attempts of its own, which `onError` could have got.
  const isOfStep = error instanceof StepError && error['child'] === undefined;
  const isReported = isOfStep && options.reportOnce === true;
  await Promise.all([
    isReported || report(context, { job: shown(), error, next, step: null }),
    ended,
  ]);
}

/** Tells the application of a failed run, or of a step's failed attempt. @throws as `onError`. */
export async function report(
  context: WorkerContext,
  { job, error, next, step }: { job: Job; error: unknown; next: NextState; step: string | null },
): Promise<void> {
  const { keys, options } = context;
  const { attempts: failedAttempts } = next.counters;
  const { attempts: attemptsMax = QUEUE_LIMITS.attempts } = options;
  if (options.onError !== undefined) {
    const attempt = step === null ? job.attempt : failedAttempts;
    const about = { willRetry: next.action !== 'fail', step, attempt };
    return await callHook(context, 'onError', job.id, () => options.onError?.(error, job, about));
  }
  const ofStep = step === null ? '' : ` in step ${JSON.stringify(step)}`;
  const failure = `failed${ofStep} (attempt ${failedAttempts} of ${attemptsMax})`;
  const said = {
    delay: `was interrupted${ofStep}, and runs again without losing an attempt`,
    retry: `${failure}, and will be retried`,
    fail: `${failure}, and ${step === null ? 'is' : 'the step is'} not retried`,
  }[next.action];
  warn(`${keys.whatJob(job.id)} ${said}`, withoutNames(keys, job.id, textOf(error)));
}

/** The queue's own errors begin with the names that the warning has already given. */
function withoutNames(keys: Keys, id: string, text: string): string {
  const job = keys.whatJob(id);
  if (text.startsWith(`${job} `)) return `the job${text.slice(job.length)}`;
  const names = [`${job}: `, `${job}, `, `${keys.what}: `].find((each) => text.startsWith(each));
  return text.slice(names?.length ?? 0);
}

/** A `retryIf` that throws for one job must not stop every worker that takes it. */
export async function mayRetry(
  { keys, options }: WorkerContext,
  job: Job,
  error: unknown,
): Promise<boolean> {
  try {
    return (await options.retryIf?.(error, job)) !== false;
  } catch (thrown) {
    warn(
      `${keys.what}: retryIf threw for job ${JSON.stringify(job.id)}, so it may be retried`,
      thrown,
    );
    return true;
  }
}

/** The job after `runs` further calls have begun. Each gets its own copy of the data. */
export function shownJob({ entry, job }: Located, runs: number): Job {
  const { id, name, data, attempts: failedAttempts, addedMs } = job;
  const copy = typeof data === 'object' ? JSON.parse(JSON.stringify(data)) : data;
  return {
    id,
    key: orderOf(entry.key),
    ...(name !== undefined && { name }),
    group: givenGroup(job),
    data: copy,
    attempt: failedAttempts + 1,
    run: runsOf(job) + runs,
    addedAt: new Date(addedMs),
  };
}
