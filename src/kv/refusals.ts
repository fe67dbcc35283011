import {
  type Answer,
  type Call,
  type Command,
  decodeCall,
  decodeCommand,
  type ErrorCode,
  type ErrorResult,
  KvError,
  needsStepsLevel,
  type Refusal,
  STEPS_LEVEL,
} from '../api/index.ts';
import { DecodeError } from '../lib/index.ts';

/* The state machine throws refusals internally and returns them as answers. */

export const NOT_A_COMMAND: ErrorResult = error('INVALID_ARGUMENT', 'not a command');

/** Null for bytes that are not a command at this feature level. */
export function decodedCommand(bytes: Uint8Array, level: number): Command | null {
  const command = decodedBy(decodeCommand, bytes);
  return command !== null && level < STEPS_LEVEL && needsStepsLevel(command) ? null : command;
}

function decodedBy<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T | null {
  try {
    return decode(bytes);
  } catch (cause) {
    if (cause instanceof DecodeError) return null;
    throw cause;
  }
}

/** Null for bytes that are not a command with its caller. */
export function decodedCall(bytes: Uint8Array): Call | null {
  return decodedBy(decodeCall, bytes);
}

/** @throws KvError for a malformed request. */
export function refuse(refusal: Refusal | null): void {
  if (refusal !== null) throw new KvError(refusal.code, refusal.message);
}

/** Returns the answer of `run`, or its refusal as an answer. */
export function answerOf(run: () => Answer): Answer {
  try {
    return run();
  } catch (cause) {
    return errorOf(cause);
  }
}

/** Converts a refusal to an answer. Any other error is a bug and is rethrown. */
export function errorOf(cause: unknown): ErrorResult {
  if (!(cause instanceof KvError)) throw cause;
  const refusal = error(cause.code, cause.message);
  const { compactRevision } = cause;
  return compactRevision === null ? refusal : { ...refusal, compactRevision };
}

function error(code: ErrorCode, message: string): ErrorResult {
  return { type: 'error', code, message, leader: null };
}
