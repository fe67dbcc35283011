import type { Clerk, Transaction, TxnOutcome, TxnRequest } from '../../client/index.ts';
import { hasCode, whenThereIsRoom } from '../failures.ts';
import { patiently } from '../holding.ts';
import type { Keys } from './stored.ts';

/** A job as its handler sees it. */
export interface Job<Data = unknown> {
  readonly id: string;
  readonly group: string | null;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  readonly addedAt: Date;
}

/** The second argument of a handler. */
export interface JobRun {
  /** Commits once, together with the job's completion. */
  readonly tx: Transaction;
  /** Aborted after `timeoutMs`, at the end of `graceMs`, or if the worker loses its lease. */
  readonly signal: AbortSignal;
  /** Larger for each later attempt, and for each later job of the group. */
  readonly fencingToken: number;
  /** Stores a JSON value for `status(id)`. It need not be awaited. */
  readonly progress: (value: unknown) => Promise<void>;
}

/** Does a job, and returns its result. It may run more than once. */
export type JobHandler<Data = unknown, Result = unknown> = (
  job: Job<Data>,
  run: JobRun,
) => Result | Promise<Result>;

/** Options of `work`. */
export interface WorkOptions<Data = unknown> {
  /** Handlers that run at a time. Default: 1. */
  readonly concurrency?: number;
  /** A job fails after so many attempts. A worker's death counts as one. Default: 5. */
  readonly attempts?: number;
  /** Pause after the first failed attempt. It doubles with each further one. Default: 1,000. */
  readonly backoffMs?: number;
  /** The doubling ends here. Default: five minutes, or `backoffMs` if that is longer. */
  readonly backoffMsMax?: number;
  /** If it returns false for a handler's error, the job fails without further attempts. */
  readonly retryIf?: (error: unknown, job: Job<Data>) => boolean | Promise<boolean>;
  /** An attempt fails if its handler takes longer. Default: no limit. */
  readonly timeoutMs?: number;
  /** Gets the error of each failed attempt. Default: a process warning. */
  readonly onError?: (error: unknown, job: Job<Data>) => unknown;
  /** Stops the worker. It takes no more jobs, and lets the running ones end. */
  readonly signal?: AbortSignal;
  /** Jobs that still run so long after the stop go back to the queue. Default: 20,000. */
  readonly graceMs?: number;
  /** Others take over the jobs if this worker is silent for so long. Default: 10,000. */
  readonly leaseTtlMs?: number;
}

/** A worker during the life of one lease. */
export interface Shift {
  readonly clerk: Clerk;
  readonly keys: Keys;
  readonly handler: JobHandler;
  readonly options: WorkOptions;
  /** Its name in keys. It is never used again. */
  readonly worker: string;
  /** Aborted when the shift must end at once. The reason says why. */
  readonly signal: AbortSignal;
}

/** Writes through an outage, a full store or the expiry of an idle session. */
export async function write(
  { clerk, keys, signal }: Pick<Shift, 'clerk' | 'keys' | 'signal'>,
  request: TxnRequest,
): Promise<TxnOutcome> {
  for (;;) {
    try {
      return await whenThereIsRoom(keys.what, signal, () => clerk.txn(request, patiently(signal)));
    } catch (error) {
      if (!hasCode(error, 'SESSION_EXPIRED', 'SESSION_UNKNOWN')) throw error;
    }
  }
}
