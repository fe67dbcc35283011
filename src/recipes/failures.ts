import { type ErrorCode, KvError } from '../api/index.ts';

/** True for a `KvError` with one of the codes. */
export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): error is KvError {
  return error instanceof KvError && codes.includes(error.code);
}

/** True if a lease or session ended during a pause or an outage. A new attempt can succeed. */
export function isInterruption(error: unknown): error is KvError {
  if (hasCode(error, 'CANCELLED_UNKNOWN')) return hasCode(error.cause, 'LEASE_LOST');
  return hasCode(
    error,
    'LEASE_LOST',
    'LEASE_NOT_FOUND',
    'SESSION_EXPIRED',
    'SESSION_UNKNOWN',
    'SESSION_LOST_UNKNOWN',
  );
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
