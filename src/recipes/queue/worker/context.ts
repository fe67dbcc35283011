import type { Transaction, TxnOutcome, TxnRequest, ValueAs } from '../../../client/index.ts';
import { traitsOf } from '../../../client/internal.ts';
import type { RecipeContext } from '../../context.ts';
import { hasCode, whenThereIsRoom } from '../../failures.ts';
import { type Keys, orderOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import type { Jsonified } from '../../json.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { JobOptions } from '../producer/options.ts';

/** A job as its handler sees it. */
export interface Job<Data = unknown> {
  readonly id: string;
  /** Absent unless `add` gave one. */
  readonly name?: string;
  readonly group: string | null;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  /** Counts all calls of the handler from 1, also those that cost no attempt. */
  readonly run: number;
  readonly addedAt: Date;
}

/** The argument of a checkpoint's function. */
export interface CheckpointRun<D extends ValueAs = 'text'> {
  /** Commits once, together with the function's value. */
  readonly tx: Transaction<D>;
  /** An idempotency key for external services. It is the same in each attempt. */
  readonly key: string;
  /** Aborted with the handler's signal, and after a step's `timeoutMs`. */
  readonly signal: AbortSignal;
}

/** The argument of a step's function. */
export interface StepRun<D extends ValueAs = 'text'> extends CheckpointRun<D> {
  /** Counts from 1. An attempt that a crash or a conflict cuts short is repeated. */
  readonly attempt: number;
}

/** Options of `step`. All but `timeoutMs` default to those of the worker. */
export interface StepOptions
  extends Pick<WorkOptions, 'attempts' | 'backoffMs' | 'backoffMsMax' | 'retryIf'> {
  /** An attempt fails with a `TimeoutError` if it takes longer. Default: no limit. */
  readonly timeoutMs?: number;
}

/** Options of `waitFor`. */
export interface WaitOptions {
  /** It counts from the first run that reaches the call. Default: no limit. */
  readonly timeoutMs?: number;
}

/** Options of `child`. `keepMs` and `keepHistory` default to those of the parent. */
export interface ChildOptions extends JobOptions {
  /** The name of the child's queue, in the parent's namespace. Default: the parent's queue. */
  readonly queue?: string;
}

/** The second argument of a handler. */
export interface JobRun<D extends ValueAs = 'text'> {
  /** Commits once, together with the job's completion. */
  readonly tx: Transaction<D>;
  /** Aborted by `cancel`, a suspension, `timeoutMs`, `graceMs`, or the loss of the lease. */
  readonly signal: AbortSignal;
  /** Larger for each later attempt, and for each later job of the group. */
  readonly fencingToken: number;
  /** Stores a JSON value for `status(id)`. It need not be awaited. */
  readonly progress: (value: unknown) => Promise<void>;
  /**
   * Runs `work` until an attempt succeeds, and stores its value. Later runs of the job get the
   * stored outcome, and do not call `work`.
   * @throws StepError after the last attempt.
   */
  readonly step: <T>(
    name: string,
    work: (run: StepRun<D>) => T | Promise<T>,
    options?: StepOptions,
  ) => Promise<Jsonified<T>>;
  /**
   * Adds a job once, suspends this one until it has ended, and returns its result.
   * @throws StepError with the `code` JOB_FAILED, JOB_CANCELLED or JOB_UNKNOWN.
   */
  readonly child: <T = unknown>(
    name: string,
    data: unknown,
    options?: ChildOptions,
  ) => Promise<Jsonified<T>>;
  /**
   * Suspends the job until this event is sent. Returns its data, or null at the timeout. With a
   * timeout, null means nothing else: the data null then arrives as undefined.
   */
  readonly waitFor: <T = unknown>(
    name: string,
    options?: WaitOptions,
  ) => Promise<Jsonified<T> | null>;
  /** @deprecated Use `step`. A checkpoint throws at its first error, which may be temporary. */
  readonly checkpoint: <T>(
    name: string,
    work: (run: CheckpointRun<D>) => T | Promise<T>,
  ) => Promise<T>;
  /** Frees the worker. After this time the handler runs again, and then this call returns. */
  readonly sleep: (name: string, ms: number) => Promise<void>;
  /** Throw the result to run again after this time. That costs no attempt. */
  readonly retryAfter: (ms: number) => Error;
}

/** Does a job, and returns its result. It may run more than once. */
export type JobHandler<Data = unknown, Result = unknown, D extends ValueAs = 'text'> = (
  job: Job<Data>,
  run: JobRun<D>,
) => Result | Promise<Result>;

/** A handler for each name. `default` gets the jobs without one. */
export type JobHandlers<Data = unknown, Result = unknown, D extends ValueAs = 'text'> = Readonly<
  Record<string, JobHandler<Data, Result, D>>
>;

/** The result of `work`. It resolves after a stop. */
export interface QueueWorker extends Promise<void> {
  /**
   * You may change it at any time. A lower number aborts no handler. It is always present, but the
   * type must accept the plain promises that programs for earlier releases assign to it.
   */
  concurrency?: number;
}

/** The last argument of `onError`. A worker always gives it. */
export interface FailedAttempt {
  /** False if the job, or this step, has failed for good. */
  readonly willRetry: boolean;
  /** Null for an error of the handler. */
  readonly step: string | null;
  /** The attempt of that step, or of the job. It counts from 1. */
  readonly attempt: number;
}

/** Options of `work`. */
export interface WorkOptions<Data = unknown, Result = unknown, J = Job<Data>> {
  /** Handlers that run at a time. Default: 1. */
  readonly concurrency?: number;
  /** All workers with this option together run at most so many jobs. Default: no limit. */
  readonly globalConcurrency?: number;
  /**
   * Other jobs run while a step pauses before its next attempt, so more handlers can have begun
   * than `concurrency` says. Default: false, and a pause of up to ten seconds keeps its place.
   */
  readonly freeSlotInBackoff?: boolean;
  /**
   * Takes up to so many short jobs before handlers are free; `true` means 300. A pause or a new
   * priority then acts up to half a second later. It has no effect with `rate`. Default: 0.
   */
  readonly prefetch?: number | boolean;
  /** All workers with this option start at most `jobs` runs or retries in any `perMs`. */
  readonly rate?: { readonly jobs: number; readonly perMs: number };
  /** A step fails after so many attempts, and so does the code between two steps. Default: 5. */
  readonly attempts?: number;
  /** Pause after the first failed attempt. It doubles with each further one. Default: 1,000. */
  readonly backoffMs?: number;
  /** The doubling ends here. Default: five minutes, or `backoffMs` if that is longer. */
  readonly backoffMsMax?: number;
  /** If it returns false for a handler's error, the job fails without further attempts. */
  readonly retryIf?: (error: unknown, job: J) => boolean | Promise<boolean>;
  /** A slower run ends, and costs its running steps or its job an attempt. Default: no limit. */
  readonly timeoutMs?: number;
  /** Gets the error of each failed run or attempt of a step. Default: a process warning. */
  readonly onError?: (error: unknown, job: J, attempt?: FailedAttempt) => unknown;
  /** Called after a job's completion is stored. A crash in between skips it. */
  readonly onCompleted?: (result: Result, job: J) => unknown;
  /** Called after a job's final failure is stored. A crash in between skips it. */
  readonly onFailed?: (error: unknown, job: J) => unknown;
  /** Failed jobs are discarded after this time. Give it to all workers. Default: they stay. */
  readonly keepFailedMs?: number;
  /** Stops the worker. It takes no more jobs, and lets the running ones end. */
  readonly signal?: AbortSignal;
  /** Jobs that still run so long after the stop go back to the queue. Default: 20,000. */
  readonly graceMs?: number;
  /** Others take over the jobs if this worker is silent for so long. Default: 10,000. */
  readonly leaseTtlMs?: number;
}

/** A worker during the life of one lease. */
export interface WorkerContext extends RecipeContext {
  readonly keys: Keys;
  readonly handler: JobHandler;
  /** The names that the handler knows. Absent if it takes all jobs. */
  readonly names?: { has(name: string | undefined): boolean };
  readonly options: WorkOptions;
  /** Its name in keys. It is never used again. */
  readonly worker: string;
  /** Aborted when the worker must end at once. The reason says why. */
  readonly signal: AbortSignal;
}

/** The context with a job's or a step's own options. */
export function withOptions(context: WorkerContext, own: object | undefined): WorkerContext {
  if (own === undefined) return context;
  const given = Object.entries(own).filter(([, value]) => value !== undefined);
  return { ...context, options: { ...context.options, ...Object.fromEntries(given) } };
}

/** Moves jobs to `ready/` unchanged, and returns their number. It skips those that have left. */
export async function makeReady(
  context: WorkerContext,
  jobs: readonly { key: string }[],
): Promise<number> {
  let moved = 0;
  const moves = jobs.map(({ key }) => ({ move: key, to: context.keys.ready + orderOf(key) }));
  // On etcd, the move of a single key takes three conditions.
  let count = QUEUE_LIMITS.movedJobsMax / 2;
  while (moves.length > 0) {
    try {
      const { results } = await write(context, { success: moves.slice(0, count) });
      moved += results.filter((each) => each.type === 'move' && each.entries.length > 0).length;
      moves.splice(0, count);
    } catch (error) {
      // Only the store knows the sizes of the jobs, and its own limit.
      if (!hasCode(error, 'TOO_LARGE') || count === 1) throw error;
      count = Math.min(Math.ceil(count / 2), QUEUE_LIMITS.largeJobsMax);
    }
  }
  return moved;
}

/** Writes through an outage, a full store or the expiry of an idle session. */
export async function write(
  { clerk, clock, keys, signal }: Pick<WorkerContext, 'clerk' | 'clock' | 'keys' | 'signal'>,
  request: TxnRequest,
): Promise<TxnOutcome> {
  for (;;) {
    try {
      return await whenThereIsRoom({ clock }, keys.what, signal, () =>
        clerk.txn(request, withoutTimeout(signal)),
      );
    } catch (error) {
      if (traitsOf(error).retry !== 'request') throw error;
    }
  }
}
