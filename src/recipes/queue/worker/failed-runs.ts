import { inspect } from 'node:util';
import { KvError } from '../../../api/index.ts';
import type { Step } from '../../../client/index.ts';
import { warn } from '../../failures.ts';
import {
  encode,
  failedStatus,
  type Located,
  orderOf,
  runsOf,
  type StoredJob,
} from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { advance, fenceOf, requeue } from '../moves.ts';
import { type Job, type WorkerContext, write } from './context.ts';

/*
 * Runs that end without a completion. Only a job's own fault costs an attempt.
 *
 *   the handler throws, or is too slow      an attempt
 *   the store is unavailable or full        none, up to `storeErrorsMax` times in a row
 *   the worker is lost                      none, unless the job ran alone as a suspect
 *   a sleep, retryAfter, a stop, an outage  none
 */

/** Thrown to end a run until a wall time. */
export class Postponement extends Error {
  readonly dueMs: number;
  /** The name of the sleep, if it is one. */
  readonly sleep: string | undefined;

  constructor(dueMs: number, sleep?: string) {
    super(`the job goes on at ${new Date(dueMs).toISOString()}`);
    this.dueMs = dueMs;
    this.sleep = sleep;
  }
}

/** The job after further calls of its handler. A new checkpoint forgives earlier failures. */
export function afterRuns(job: StoredJob, runs: number, hasProgress: boolean): StoredJob {
  const counted = { ...job, runs: runsOf(job) + runs, sleep: undefined };
  return hasProgress ? { ...counted, attempts: 0, deaths: undefined, excuses: undefined } : counted;
}

/** Returns a changed job to the queue. Does nothing if the job has moved on. */
export async function putBack(context: WorkerContext, taken: Located): Promise<void> {
  const success = requeue(context.keys, taken.entry.key, taken.job);
  await write(context, { compares: [fenceOf(taken)], success });
}

/** Records an error in a living worker. `blame` is `final` if another attempt cannot help. */
export function recordError(
  context: WorkerContext,
  { entry, job }: Located,
  cause: unknown,
  blame: 'job' | 'final' | 'store',
): Promise<void> {
  const { attempts, excuses = 0 } = job;
  const isExcused = blame === 'store' && excuses < QUEUE_LIMITS.storeErrorsMax;
  const counts = isExcused
    ? { excuses: excuses + 1 }
    : { attempts: attempts + 1, excuses: blame === 'store' ? excuses : undefined };
  const dueMs = Date.now() + pauseMsAfter(1 + (isExcused ? excuses : attempts), context.options);
  const next = { ...job, ...counts, dueMs, deaths: undefined, stack: stackOf(cause) };
  return record(
    context,
    { entry, job: next },
    { cause, isCounted: !isExcused, isFinal: blame === 'final' },
  );
}

/** Records that the job's worker is gone. */
export async function recordDeath(
  context: WorkerContext,
  taken: Located,
  worker: string,
): Promise<void> {
  const { clerk, keys, options, signal } = context;
  const { entry } = taken;
  const span = { prefix: keys.checkpointsOf(taken.job.id, orderOf(entry.key)) };
  const { entries } = await clerk.range(span, { ...withoutTimeout(signal), keysOnly: true });
  const hasProgress = entries.some(({ modRevision }) => modRevision > entry.modRevision);
  const job = afterRuns(taken.job, 1, hasProgress);
  const isCounted = job.aloneIn === worker && !hasProgress;
  // A job that kills a worker by itself has also caused the deaths that made it a suspect.
  const proven = Math.min(QUEUE_LIMITS.poisonDeaths + 1, options.attempts ?? QUEUE_LIMITS.attempts);
  const attempts = isCounted ? Math.max(job.attempts + 1, proven) : job.attempts;
  const dueMs = Date.now() + (isCounted ? pauseMsAfter(attempts, options) : 0);
  const next = { ...job, attempts, dueMs, deaths: (job.deaths ?? 0) + 1, stack: undefined };
  const cause = new KvError(
    'LEASE_LOST',
    'its worker died, or was silent for longer than leaseTtlMs',
  );
  await record(context, { entry, job: next }, { cause, isCounted, isFinal: false });
}

/** Delays the job or fails it, and tells the application. Does nothing if the job has moved on. */
async function record(
  context: WorkerContext,
  taken: Located,
  { cause, isCounted, isFinal }: { cause: unknown; isCounted: boolean; isFinal: boolean },
): Promise<void> {
  const { keys, options } = context;
  const { key } = taken.entry;
  const job = { ...taken.job, error: textOf(cause) };
  const { id, group, attempts } = job;
  const attemptsMax = options.attempts ?? QUEUE_LIMITS.attempts;
  let success: Step[];
  if (isFinal || (isCounted && attempts >= attemptsMax)) {
    const failure = { ...job, dueMs: undefined, order: orderOf(key), failedMs: Date.now() };
    success = [
      { delete: key },
      { put: keys.id(id), value: failedStatus(failure) },
      { put: keys.failed + id, value: encode(failure) },
    ];
    if (group !== null) success.push(advance(keys, group, null));
  } else success = requeue(keys, key, job);
  if (!(await write(context, { compares: [fenceOf(taken)], success })).succeeded) return;
  const cost = isCounted ? `attempt ${attempts} of ${attemptsMax}` : 'which loses no attempt';
  const shown = { ...shownJob(job, 0), attempt: isCounted ? attempts : attempts + 1 };
  if (options.onError === undefined)
    warn(`${keys.what}: job ${JSON.stringify(id)}, ${cost}`, job.error);
  else await options.onError(cause, shown);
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
      `${keys.what}: retryIf threw for job ${JSON.stringify(job.id)}, which counts as true`,
      thrown,
    );
    return true;
  }
}

function pauseMsAfter(attempts: number, options: WorkerContext['options']): number {
  const { backoffMs = QUEUE_LIMITS.backoffMs } = options;
  const { backoffMsMax = Math.max(backoffMs, QUEUE_LIMITS.backoffMsMax) } = options;
  const pauseMs = Math.min(backoffMs * 2 ** Math.min(attempts - 1, 64), backoffMsMax);
  return Math.round(pauseMs * (1 + QUEUE_LIMITS.jitterShare * Math.random()));
}

/** The job after `runs` further calls have begun. Each gets its own copy of the data. */
export function shownJob(job: StoredJob, runs: number): Job {
  const { id, group, data, attempts, addedMs } = job;
  const copy = typeof data === 'object' ? JSON.parse(JSON.stringify(data)) : data;
  return {
    id,
    group,
    data: copy,
    attempt: attempts + 1,
    run: runsOf(job) + runs,
    addedAt: new Date(addedMs),
  };
}

/** The stacks of an error and its cause. Long messages are cut, so that the frames remain. */
function stackOf(error: unknown): string | undefined {
  const { errorCharactersMax, stackCharactersMax } = QUEUE_LIMITS;
  const stacks = [error, Object(error).cause].flatMap((each: unknown) => {
    const { stack } = Object(each);
    if (typeof stack !== 'string') return [];
    const framesAt = Math.max(0, stack.indexOf('\n    at '));
    return stack.slice(0, Math.min(framesAt, errorCharactersMax)) + stack.slice(framesAt);
  });
  return stacks.length === 0
    ? undefined
    : stacks.join('\nCaused by: ').slice(0, stackCharactersMax);
}

/** Includes the cause, without which `fetch` only says "fetch failed". */
function textOf(error: unknown): string {
  const { cause } = Object(error);
  const own = wordsOf(error);
  const more = cause === undefined ? '' : wordsOf(cause);
  const text = own.includes(more) ? own : `${own}: ${more}`;
  return text.slice(0, QUEUE_LIMITS.errorCharactersMax);
}

/** A handler can throw anything, also a value that `String` refuses. */
function wordsOf(error: unknown): string {
  const { message } = Object(error);
  const said = typeof message === 'string' && message !== '' ? message : error;
  return typeof said === 'string' ? said : inspect(said);
}
