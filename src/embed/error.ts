import { inspect } from 'node:util';
import { isNativeError } from 'node:util/types';
import { errorFields, recognizeCopies, withoutLogin } from '../lib/index.ts';

/** Why a call failed; docs/reference/EMBEDDING.md has the table. */
export type ReplicaErrorCode =
  | 'INVALID_ARGUMENT'
  | 'INVALID_COMMAND'
  | 'APPLY_FAILED'
  | 'INVALID_ANSWER'
  | 'REFUSED'
  | 'OVERLOADED'
  | 'TIMEOUT'
  | 'CANCELLED'
  | 'STOPPED';

/** A failed `execute`, `read` or `removeMember`. */
export class ReplicaError extends Error {
  readonly code: ReplicaErrorCode;
  /** Whether the command ran. `unknown`: it may have run or may still run, once at most. */
  readonly outcome: 'notApplied' | 'unknown' | 'applied';

  constructor(
    code: ReplicaErrorCode,
    message: string,
    options: { outcome?: ReplicaError['outcome']; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.name = 'ReplicaError';
    this.code = code;
    this.outcome = options.outcome ?? 'notApplied';
  }

  toJSON(): Record<string, unknown> {
    return errorFields(this);
  }
}
recognizeCopies(ReplicaError, 'ReplicaError');

/** A wrong argument, short enough for one line. */
export function shown(value: unknown): string {
  if (typeof value === 'function') return 'a function';
  if (Array.isArray(value)) return 'an array';
  if (typeof value === 'object' && value !== null) return 'an object';
  const safe = typeof value === 'string' ? withoutLogin(value) : value;
  return inspect(safe, { maxStringLength: 80, breakLength: Number.POSITIVE_INFINITY });
}

export { grouped } from '../io/index.ts';

/** The first line of anything that was thrown. */
export function reasonOf(cause: unknown): string {
  return (
    (isNativeError(cause) || cause instanceof Error ? String(cause.message) : inspect(cause)).split(
      '\n',
    )[0] ?? ''
  );
}
