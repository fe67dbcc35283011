import { KvError } from '../api/index.ts';
import type { CallOptions, Clerk, Condition, Lease, Transaction } from '../client/index.ts';
import { onAbort } from '../io/index.ts';
import { LEASE_TTL, type Rules, SIGNAL, STRING } from './arguments.ts';
import { hasCode, isLeaseEnd } from './failures.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of every recipe that holds a key on a lease. */
export interface HoldOptions {
  /** Another process takes over if this one is silent for so long. From 2,000; default 10,000. */
  readonly leaseTtlMs?: number;
  /** Ends the waiting, and aborts the signal of running work. */
  readonly signal?: AbortSignal;
}

export const HOLD_RULES: Rules<HoldOptions> = { leaseTtlMs: LEASE_TTL, signal: SIGNAL };

/** Options of `withLock` and `semaphore`. */
export interface HolderOptions extends HoldOptions {
  /** The dashboard shows this name while the caller waits or holds. Default: `HOST:PID`. */
  readonly holder?: string;
}

export const HOLDER_RULES: Rules<HolderOptions> = { ...HOLD_RULES, holder: STRING };

interface Fenced {
  /** Aborted if the work must stop: its lease is lost, or the caller's signal is aborted. */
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

/** A key that gives the right to work. No other holder ever has both this key and this value. */
export interface Hold {
  /** Names the recipe and its object in errors. */
  readonly what: string;
  readonly key: string;
  /** Null if the key alone is unique, because it names the lease. */
  readonly value: string | null;
  /** The key's create revision. */
  readonly fencingToken: number;
  readonly lease: Lease;
  /** True if the key was put just now, so that a transaction can begin without reading it. */
  readonly isFresh?: boolean;
  /** Replaces the revoke of a shared lease. `hasCommitted`: the work returned after a commit. */
  readonly end?: (hasCommitted: boolean) => Promise<void>;
}

/** Options of a call that waits through an outage, until the signal. */
export function patiently(signal: AbortSignal | undefined): CallOptions {
  return { timeoutMs: RECIPE_LIMITS.timerMsMax, ...(signal !== undefined && { signal }) };
}

/**
 * Runs work with fenced transactions, then revokes the lease.
 * @throws the work's error; the reason of the abort instead, if its signal was aborted.
 */
export async function holding<T>(
  clerk: Clerk,
  { what, key, value, fencingToken, lease, isFresh = false, end }: Hold,
  callerSignal: AbortSignal | undefined,
  work: (held: Held) => T | Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const { signal } = stop;
  const sources = callerSignal === undefined ? [lease.signal] : [callerSignal, lease.signal];
  const forward = (): void => {
    for (const source of sources) if (source.aborted) stop.abort(source.reason);
  };
  const explain = (error: unknown): never => {
    // LEASE_LOST says "not applied", which is not certain of a commit in flight.
    const isInDoubt = hasCode(error, 'CANCELLED_UNKNOWN') && error.cause === signal.reason;
    throw signal.aborted && !isInDoubt ? signal.reason : error;
  };
  let [runs, commits, hasReturned] = [0, 0, false];
  const atomically: Held['atomically'] = (body) =>
    clerk
      .atomically(async (tx) => {
        if (runs++ === 0 && isFresh && value !== null) tx.require({ key, value });
        else {
          // This read is the fence: the transaction commits only if the key is unchanged.
          const found = await tx.get(key);
          if (found === null || (value !== null && found !== value)) stop.abort(lostError(what));
        }
        signal.throwIfAborted();
        return await body(tx);
      }, patiently(signal))
      .then((result) => {
        commits++;
        return result;
      }, explain);
  const forgets = sources.map((source) => onAbort(source, forward));
  try {
    forward();
    signal.throwIfAborted();
    const condition = { key, createRevision: fencingToken };
    const result = await work({ signal, fencingToken, condition, atomically });
    hasReturned = true;
    return result;
  } catch (error) {
    // One pause can end several leases. The fence tells whether this hold is among them.
    if (isLeaseEnd(error) && !signal.aborted) await atomically(() => {});
    return explain(error);
  } finally {
    for (const forget of forgets) forget();
    await (end?.(hasReturned && commits > 0) ?? release(lease));
  }
}

/** A second attempt would let an outage delay a recipe's end twice. */
const revokes = new WeakMap<Lease, Promise<void>>();

/** Revokes a lease. A refusal must not hide the work's result: the lease then expires by itself. */
export async function release(lease: Lease, calls: CallOptions = {}): Promise<void> {
  if (!revokes.has(lease)) revokes.set(lease, lease.revoke(calls));
  try {
    await revokes.get(lease);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
  }
}

/** The error of a holder whose key is gone. */
export function lostError(what: string): KvError {
  return new KvError('LEASE_LOST', `${what}: its lease expired or its key was deleted`);
}
