import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, KvError } from '../api/index.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** True for a `KvError` with one of the codes. */
export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): error is KvError {
  return error instanceof KvError && codes.includes(error.code);
}

/** True if any lease has ended. It may be a recipe's lease, or one that the work uses. */
export function isLeaseEnd(error: unknown): error is KvError {
  if (hasCode(error, 'CANCELLED_UNKNOWN')) return hasCode(error.cause, 'LEASE_LOST');
  return hasCode(error, 'LEASE_LOST', 'LEASE_NOT_FOUND');
}

/**
 * True if a pause or an outage ended the session or the recipe's lease. A new attempt can succeed.
 * `work` is the signal of the work that failed, or null if the work had not begun.
 */
export function isInterruption(error: unknown, work: AbortSignal | null): error is KvError {
  if (isLeaseEnd(error)) return work === null || work.aborted;
  return hasCode(error, 'SESSION_EXPIRED', 'SESSION_UNKNOWN', 'SESSION_LOST_UNKNOWN');
}

/**
 * Repeats a write of a recipe that runs unattended, while the quota or the disk is full. Space
 * often comes back by itself, and a rejection would end the recipe for good.
 */
export async function whenThereIsRoom<T>(
  what: string,
  signal: AbortSignal | undefined,
  write: () => Promise<T>,
): Promise<T> {
  for (let isTold = false; ; isTold = true) {
    try {
      return await write();
    } catch (error) {
      if (!hasCode(error, 'NO_SPACE')) throw error;
      if (!isTold) warn(`${what} waits for space`, error);
    }
    await sleep(RECIPE_LIMITS.spacePauseMs, undefined, { signal });
  }
}

/** Middleware that cannot see a handler's error would commit that handler's writes. */
export function unknownInternals(what: string, known: string): KvError {
  const advice = `wrap the handler instead: ${what}(clerk, options, handler)`;
  return new KvError('INVALID_ARGUMENT', `middleware sees errors only in ${known}; ${advice}`);
}

/** The first line of an error's message. */
export function messageOf(error: unknown): string {
  return String(Object(error).message ?? error).replace(/\n.*/s, '');
}

/** Reports an error that has no caller and no `onError`. */
export function warn(what: string, error: unknown): void {
  const kind = { type: 'QuorateWarning', code: 'QUORATE_RECIPE_FAILED' };
  process.emitWarning(`${what}: ${messageOf(error)}`, kind);
}
