import type { CallOptions, Clerk } from '../../client/index.ts';
import { simulator } from '../../io/index.ts';
import {
  check,
  checkClerk,
  checkOptions,
  FUNCTION,
  integer,
  KEEP,
  NAME,
  type Rule,
  type Rules,
  SIGNAL,
  withMethod,
} from '../arguments.ts';
import { HOLD_RULES } from '../holding.ts';
import { RECIPE_LIMITS } from '../limits.ts';
import {
  countJobs,
  discardJob,
  type FailedJob,
  type FailedOptions,
  failedJobs,
  type QueueCounts,
  retryJob,
} from './admin.ts';
import { QUEUE_LIMITS } from './limits.ts';
import { type AddOptions, type AddOutcome, Producer } from './producer.ts';
import { awaitResult } from './results.ts';
import type { JobHandler, WorkOptions } from './shift.ts';
import { type JobStatus, Keys, statusOf } from './stored.ts';
import { work } from './worker.ts';

/** Options of `queue`. */
export interface QueueOptions {
  /** The id and result of a job stay so long after it is done. From 2,000; default ten minutes. */
  readonly keepMs?: number;
}

/** A queue whose jobs carry `Data` and return `Result`, both as JSON. The types are not checked. */
export interface Queue<Data = unknown, Result = unknown> {
  /** Adds a job. Calls on one object keep their order, whether awaited or not. */
  add(data: Data, options?: AddOptions): Promise<AddOutcome>;
  /**
   * Runs jobs until `options.signal` is aborted, also through outages.
   * @throws KvError if the clerk is closed or refused; an error of `onError`.
   */
  work(handler: JobHandler<Data, Result>, options?: WorkOptions<Data>): Promise<void>;
  /**
   * Waits until a job is done, and returns its handler's result.
   * @throws an Error with the `code` JOB_FAILED or JOB_UNKNOWN; the reason of an aborted signal.
   */
  result(id: string, options?: Pick<CallOptions, 'signal'>): Promise<Result>;
  /** The state of a job now. Null if it was never added, or if its `keepMs` has passed. */
  status(id: string, options?: CallOptions): Promise<JobStatus<Result> | null>;
  counts(options?: CallOptions): Promise<QueueCounts>;
  /** Failed jobs, in the order of their ids. They stay until `retry` or `discard`. */
  failed(options?: FailedOptions): Promise<FailedJob<Data>[]>;
  /** Gives a failed job new attempts. False if no such job has failed. */
  retry(id: string, options?: CallOptions): Promise<boolean>;
  /** Deletes a failed job and frees its id. False if no such job has failed. */
  discard(id: string, options?: CallOptions): Promise<boolean>;
}

const { timerMsMax, keepMsMax } = RECIPE_LIMITS;
const WITH_PREFIX: Rule = {
  expected: 'a clerk of quorate 0.2.0 or newer',
  accepts: (clerk) => 'prefix' in Object(clerk),
};
const CALL_RULES: Rules<CallOptions> = { signal: SIGNAL, timeoutMs: integer(1, timerMsMax) };
const ADD_RULES: Rules<AddOptions> = {
  ...CALL_RULES,
  id: NAME,
  group: NAME,
  delayMs: integer(0, keepMsMax),
  keepMs: KEEP,
  tx: withMethod('step', 'the tx of a handler, a recipe or clerk.atomically'),
};
const WORK_RULES: Rules<WorkOptions> = {
  ...HOLD_RULES,
  concurrency: integer(1, QUEUE_LIMITS.concurrencyMax),
  attempts: integer(1),
  backoffMs: integer(0, keepMsMax),
  backoffMsMax: integer(0, keepMsMax),
  retryIf: FUNCTION,
  timeoutMs: integer(1, timerMsMax),
  onError: FUNCTION,
  graceMs: integer(0, timerMsMax),
};
const FAILED_RULES: Rules<FailedOptions> = {
  ...CALL_RULES,
  limit: integer(1, QUEUE_LIMITS.listedJobsMax),
  after: NAME,
};

/** The queue of that name. It needs no setup and no closing; its keys are below `queue/NAME/`. */
export function queue<Data = unknown, Result = unknown>(
  clerk: Clerk,
  name: string,
  options: QueueOptions = {},
): Queue<Data, Result> {
  checkClerk('queue', clerk);
  check('queue: clerk', clerk, WITH_PREFIX);
  check('queue: name', name, NAME);
  checkOptions('queue', options, { keepMs: KEEP });
  const keys = new Keys(name);
  const producer = new Producer(clerk, name, options.keepMs ?? QUEUE_LIMITS.keepMs);
  const checkCall = (method: string, id: string, calls: CallOptions): void => {
    check(`${keys.what}: ${method}: id`, id, NAME);
    checkOptions(`${keys.what}: ${method}`, calls, CALL_RULES);
  };
  const untyped: Queue = {
    async add(data, given = {}) {
      checkOptions(`${keys.what}: add`, given, ADD_RULES);
      return await producer.add(data, given);
    },
    async work(handler, given = {}) {
      check(`${keys.what}: work: handler`, handler, FUNCTION);
      checkOptions(`${keys.what}: work`, given, WORK_RULES);
      const watched = simulator.watched(keys.what, handler);
      await work({ clerk, keys, handler: watched, options: { ...given } });
    },
    async result(id, given = {}) {
      check(`${keys.what}: result: id`, id, NAME);
      checkOptions(`${keys.what}: result`, given, { signal: SIGNAL });
      return await awaitResult(clerk, keys, id, given.signal).catch((error: unknown) => {
        given.signal?.throwIfAborted();
        throw error;
      });
    },
    async status(id, calls = {}) {
      checkCall('status', id, calls);
      const entry = await clerk.getEntry(keys.id(id), calls);
      return entry === null ? null : statusOf(keys, entry);
    },
    async counts(calls = {}) {
      checkOptions(`${keys.what}: counts`, calls, CALL_RULES);
      return await countJobs(clerk, keys, calls);
    },
    async failed(given = {}) {
      checkOptions(`${keys.what}: failed`, given, FAILED_RULES);
      const jobs: FailedJob[] = [];
      const limit = given.limit ?? QUEUE_LIMITS.listedJobs;
      for await (const job of failedJobs(clerk, keys, { ...given, limit })) jobs.push(job);
      return jobs;
    },
    async retry(id, calls = {}) {
      checkCall('retry', id, calls);
      return await retryJob(clerk, keys, id, calls);
    },
    async discard(id, calls = {}) {
      checkCall('discard', id, calls);
      return await discardJob(clerk, keys, id, calls);
    },
  };
  return untyped as Queue<Data, Result>;
}
