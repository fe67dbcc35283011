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

/* Refusals of the state machine: thrown inside, answers outside. */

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

/** @throws KvError for a request whose form is refused. */
export function refuse(refusal: Refusal | null): void {
  if (refusal !== null) throw new KvError(refusal.code, refusal.message);
}

/** What `run` answers, or its refusal as an answer. */
export function answerOf(run: () => Answer): Answer {
  try {
    return run();
  } catch (cause) {
    return errorOf(cause);
  }
}

/** A refusal is an answer; anything else that is thrown is a bug, and goes on. */
export function errorOf(cause: unknown): ErrorResult {
  if (!(cause instanceof KvError)) throw cause;
  const refusal = error(cause.code, cause.message);
  const { compactRevision } = cause;
  return compactRevision === null ? refusal : { ...refusal, compactRevision };
}

function error(code: ErrorCode, message: string): ErrorResult {
  return { type: 'error', code, message, leader: null };
}
