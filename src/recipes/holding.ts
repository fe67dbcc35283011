import { KvError } from '../api/index.ts';
import type { Clerk, Condition, Transaction } from '../client/index.ts';
import {
  eitherOf,
  hasCode,
  type LeasedKey,
  runInScope,
  type Scope,
  traitsOf,
  withoutTimeout,
} from '../client/internal.ts';
import { FUNCTION, LEASE_TTL, type Rules, SIGNAL, STRING, TIMEOUT } from './arguments.ts';

export { withoutTimeout };

/** Options of every recipe that holds a key on a lease. */
export interface HoldOptions {
  /** Another process takes over if this one is silent for so long. From 2,000; default 10,000. */
  readonly leaseTtlMs?: number;
  /** Ends the waiting, and aborts the signal of running work, which keeps its key. */
  readonly signal?: AbortSignal;
}

export const HOLD_RULES: Rules<HoldOptions> = { leaseTtlMs: LEASE_TTL, signal: SIGNAL };

/** Options of `withLock` and `semaphore`. */
export interface HolderOptions extends HoldOptions {
  /** The dashboard shows this name while the caller waits or holds. Default: `HOST:PID`. */
  readonly holder?: string;
  /** Rejects with DEADLINE_NOT_APPLIED if the work has not begun by then. Default: no limit. */
  readonly waitMs?: number;
  /** Called if the work returns after a loss. Its error rejects the call. Default: a warning. */
  readonly onLost?: (error: KvError) => unknown;
}

export const HOLDER_RULES: Rules<HolderOptions> = {
  ...HOLD_RULES,
  holder: STRING,
  waitMs: TIMEOUT,
  onLost: FUNCTION,
};

interface Fenced {
  /** Aborted if the work must stop: its key is lost, or the caller's signal is aborted. */
  readonly signal: AbortSignal;
  /** Larger for each later holder. An external resource should refuse a smaller one. */
  readonly fencingToken: number;
}

/** The argument of work that holds a lock, a leadership or a permit. */
export interface Held extends Fenced {
  /** For the `compares` of `clerk.txn`: true while this process is the holder. */
  readonly condition: Condition;
  /** Like `clerk.atomically`, but commits only while this process is the holder. */
  readonly atomically: <T>(body: (tx: Transaction) => T | Promise<T>) => Promise<T>;
}

/** The argument of work whose writes are stored exactly once. */
export interface Run extends Fenced {
  /** Commits together with the record that the work is done. */
  readonly tx: Transaction;
  /** Counts this caller's runs of the work from 1. A conflict or a lost lease causes another. */
  readonly run: number;
}

/**
 * Runs work with fenced transactions, and then releases the key. `stop` only aborts the work's
 * signal. Its transactions go on until the key is lost.
 * @throws the work's error; the reason of the abort instead, if its signal was aborted.
 */
export async function holding<T>(
  clerk: Clerk,
  key: LeasedKey,
  stop: AbortSignal | undefined,
  work: (held: Held) => T | Promise<T>,
): Promise<T> {
  const { signal, release } = eitherOf(stop, key.lost);
  // A claim was put just now, so its first transaction need not read it.
  let isFresh = key.uniqueValue !== null;
  const fenced = <R>(body: (tx: Transaction) => R | Promise<R>): Promise<R> =>
    clerk.atomically(async (tx) => {
      if (isFresh) tx.require(key.fence);
      else {
        // This read is the fence: the transaction commits only if the key is unchanged.
        const found = await tx.get(key.key);
        if (found === null || found !== (key.uniqueValue ?? found)) throw key.lose();
      }
      isFresh = false;
      key.lost.throwIfAborted();
      return await body(tx);
    }, withoutTimeout(key.lost));
  const atomically: Held['atomically'] = (body) =>
    fenced(body)
      .catch((error) =>
        traitsOf(error).retry === 'request' ? fenced(body) : Promise.reject(error),
      )
      .catch((error) => Promise.reject(explained(error, key.lost)));
  try {
    signal.throwIfAborted();
    return await work({ signal, fencingToken: key.token, condition: key.fence, atomically });
  } catch (error) {
    // One pause can end several leases. The fence tells whether this key is among them.
    if (traitsOf(error).blame === 'lease' && !signal.aborted) await atomically(() => {});
    throw explained(error, signal);
  } finally {
    release();
    await key.abandon();
  }
}

/** Runs `hold` so that the steps and sleeps inside it know of it. See `Scope`. */
export async function inScope<T>(what: string, key: LeasedKey, hold: () => Promise<T>): Promise<T> {
  let isOpen = true;
  const scope: Scope = { what, key, isOpen: () => isOpen };
  try {
    return await runInScope(scope, hold);
  } finally {
    isOpen = false;
    if (scope.isAbandoned === true) await new Promise(() => {});
  }
}

/** LEASE_LOST says "not applied", which is not certain of a commit in flight. */
function explained(error: unknown, signal: AbortSignal): unknown {
  const isInDoubt = hasCode(error, 'CANCELLED_UNKNOWN') && error.cause === signal.reason;
  return signal.aborted && !isInDoubt ? signal.reason : error;
}

/** The error of a holder whose key is gone. */
export function lostError(what: string): KvError {
  return new KvError('LEASE_LOST', `${what}: its lease expired or its key was deleted`);
}
