import { setTimeout as sleep } from 'node:timers/promises';
import { encodeHolder, KvError } from '../api/index.ts';
import type { Clerk } from '../client/index.ts';
import {
  acquire,
  type Entrant,
  eitherOf,
  hasCode,
  holderOf,
  type LeasedKey,
  traitsOf,
} from '../client/internal.ts';
import { processName, simulator } from '../io/index.ts';
import { check, checkClerk, checkOptions, FUNCTION, grouped, NAME, STRING } from './arguments.ts';
import { warn, whenThereIsRoom } from './failures.ts';
import {
  type Held,
  HOLD_RULES,
  HOLDER_RULES,
  type HolderOptions,
  type HoldOptions,
  holding,
  inScope,
} from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of `whileLeader`. */
export interface WhileLeaderOptions extends HoldOptions {
  /** `clerk.observe(name)` shows this text while the process leads. Default: `HOST:PID`. */
  readonly value?: string;
}

/**
 * Waits for `clerk.lock(name)`, runs `work` one time and releases the lock.
 * @throws the work's error; KvError LEASE_LOST if the work failed after the lock was lost; the
 *   reason of an aborted signal; KvError DEADLINE_NOT_APPLIED after `waitMs`.
 */
export async function withLock<T>(
  clerk: Clerk,
  name: string,
  work: (held: Held) => T | Promise<T>,
  options: HolderOptions = {},
): Promise<T> {
  checkClerk('withLock', clerk);
  check('withLock: name', name, NAME);
  check('withLock: work', work, FUNCTION);
  checkOptions('withLock', options, HOLDER_RULES);
  return await holdOnce(clerk, { what: `lock ${JSON.stringify(name)}`, name }, work, options);
}

/** `withLock` and `semaphore`, for arguments that are already checked. */
export async function holdOnce<T>(
  clerk: Clerk,
  { what, name }: { readonly what: string; readonly name: string },
  work: (held: Held) => T | Promise<T>,
  options: HolderOptions & { readonly permits?: number },
): Promise<T> {
  const { permits = 1, holder = processName(), waitMs, onLost } = options;
  const late = waitMs === undefined ? null : new AbortController();
  const giveUp = (afterMs: number): void => {
    const said = `${what}: not acquired within its waitMs of ${grouped(afterMs)}`;
    const cause = new KvError('CONFLICT', said);
    late?.abort(new KvError('DEADLINE_NOT_APPLIED', `${said}, so the work did not run`, { cause }));
  };
  const timer = waitMs === undefined ? undefined : setTimeout(giveUp, waitMs, waitMs);
  const either = late && eitherOf(options.signal, late.signal);
  const signal = either?.signal ?? options.signal;
  const value = encodeHolder({ ...options, holder });
  const ttlMs = options.leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs;
  const leaving = late === null ? {} : { timeoutMs: RECIPE_LIMITS.leaveMs };
  const key = await acquire(holderOf(clerk), { what, name, value, permits, ttlMs, signal, leaving })
    .catch((error: unknown) => Promise.reject(signal?.aborted ? signal.reason : error))
    .finally(() => {
      clearTimeout(timer);
      either?.release();
    });
  const result = await inScope(what, key, () => holding(clerk, key, options.signal, work));
  // A rejection would hide the result of finished work, and its caller might repeat that.
  if (key.loss !== null && onLost !== undefined) await onLost(key.loss);
  else if (key.loss !== null) warn(`${what} was lost before its release`, key.loss);
  return result;
}

/**
 * Runs `work` whenever this process leads the election `name`. If the leadership is lost, it aborts
 * the work's signal, waits for the work to end and campaigns again. It resigns and resolves when
 * `options.signal` is aborted, or when the work returns while it still leads.
 * @throws the error of work that failed while it led; KvError if the clerk is closed or refused.
 */
export async function whileLeader(
  clerk: Clerk,
  name: string,
  work: (held: Held) => unknown,
  options: WhileLeaderOptions = {},
): Promise<void> {
  checkClerk('whileLeader', clerk);
  check('whileLeader: name', name, NAME);
  check('whileLeader: work', work, FUNCTION);
  checkOptions('whileLeader', options, { ...HOLD_RULES, value: STRING });
  await lead(clerk, name, simulator().watched('whileLeader', work), options);
}

/** `whileLeader` for arguments that are already checked. */
export async function lead(
  clerk: Clerk,
  name: string,
  work: (held: Held) => unknown,
  options: WhileLeaderOptions,
): Promise<void> {
  const { signal, value = processName(), leaseTtlMs: ttlMs = RECIPE_LIMITS.leaseTtlMs } = options;
  const what = `leader of ${JSON.stringify(name)}`;
  const entrant: Entrant = { what: null, name, value, permits: 1, ttlMs, signal };
  const term = async (held: Held): Promise<void> => {
    try {
      await work(held);
    } catch (error) {
      const { name: kind, cause } = Object(error);
      const isEcho = kind === 'AbortError' || [error, cause].includes(signal?.reason);
      if (signal?.aborted && !isEcho) warn(`${what} failed while it stopped`, error);
      throw error;
    }
    held.signal.throwIfAborted();
  };
  for (let key: LeasedKey | null = null; ; key = null) {
    try {
      key = await whenThereIsRoom(what, signal, () => acquire(holderOf(clerk), entrant));
      await holding(clerk, key, signal, term);
      if (key.loss !== null) warn(`${what} was lost before its release`, key.loss);
      return;
    } catch (error) {
      if (signal?.aborted === true) return;
      const { blame, retry } = traitsOf(error);
      const isLost = blame === 'lease' && key?.lost.aborted === true;
      if (!isLost && (blame !== 'store' || retry === 'never')) throw error;
      if (!isLost || hasCode(error, 'CLUSTER_REPLACED')) warn(`${what} campaigns again`, error);
      await sleep(isLost ? RECIPE_LIMITS.campaignPauseMs : RECIPE_LIMITS.spacePauseMs);
    }
  }
}
