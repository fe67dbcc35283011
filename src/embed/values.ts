import { concatBytes, DecodeError, isBytes } from '../lib/index.ts';
import { grouped, ReplicaError, reasonOf, shown } from './error.ts';
import { EMBED_LIMITS } from './limits.ts';

/*
 *   value := 0 (undefined) | 1 JSON text | 2 bytes | 3 text (why an answer could not be encoded)
 *
 * V8's serializer would take more types, but an older Node.js cannot read a newer one's output.
 */
const NOTHING = 0;
const JSON_TEXT = 1;
const BYTES = 2;
const INVALID_ANSWER = 3;

const DECODER = new TextDecoder('utf-8', { fatal: true });

/** @throws Error for a value that JSON would change, or one above `bytesMax`. */
export function encodeValue(what: string, value: unknown, bytesMax: number | null): Uint8Array {
  if (value === undefined) return Uint8Array.of(NOTHING);
  const body = isBytes(value) ? value : Buffer.from(jsonOf(what, value));
  if (bytesMax !== null && body.length > bytesMax) {
    throw new RangeError(
      `${what} is ${grouped(body.length)} bytes; at most ${grouped(bytesMax)} fit: split it`,
    );
  }
  return concatBytes([Uint8Array.of(isBytes(value) ? BYTES : JSON_TEXT), body]);
}

/** A bad answer does not harm the state, so only its caller gets an error. */
export function encodeAnswer(answer: unknown): Uint8Array {
  try {
    return encodeValue('its answer', answer, EMBED_LIMITS.valueBytesMax);
  } catch (cause) {
    return concatBytes([Uint8Array.of(INVALID_ANSWER), Buffer.from(reasonOf(cause))]);
  }
}

/** Returns a copy. @throws ReplicaError for an answer that could not be encoded. */
export function decodeValue(bytes: Uint8Array): unknown {
  const body = bytes.subarray(1);
  switch (bytes[0]) {
    case NOTHING:
      return undefined;
    case JSON_TEXT:
      return JSON.parse(textOf(body));
    case BYTES:
      return new Uint8Array(body);
    case INVALID_ANSWER: {
      const message = `execute: the command ran, but ${textOf(body)}`;
      throw new ReplicaError('INVALID_ANSWER', message, { outcome: 'applied' });
    }
    default:
      throw new DecodeError(`value of kind ${bytes[0]}`, 0);
  }
}

/** Decodes natively, because a state may have megabytes. @throws TypeError */
export function textOf(bytes: Uint8Array): string {
  return DECODER.decode(bytes);
}

function jsonOf(what: string, value: unknown): string {
  try {
    return JSON.stringify(value, refuseLoss);
  } catch (cause) {
    const advice = 'use plain objects, arrays, strings, finite numbers, booleans and null';
    throw new TypeError(`${what} is not JSON (${reasonOf(cause)}): ${advice}`, { cause });
  }
}

/** `JSON.stringify` alone would save a full Map as `{}`. */
function refuseLoss(this: Record<string, unknown>, key: string): unknown {
  const value = this[key];
  if (value === undefined && !Array.isArray(this)) return value;
  const lost = lossOf(value);
  if (lost === null) return value;
  throw new TypeError(key === '' ? lost : `${lost} at ${shown(key)}`);
}

/** Names a value that JSON cannot hold; null for all others. */
function lossOf(value: unknown): string | null {
  if (value === null || Array.isArray(value) || Number.isFinite(value)) return null;
  if (typeof value === 'string' || typeof value === 'boolean') return null;
  if (typeof value !== 'object') return shown(value);
  // Plain objects of another realm have another `Object.prototype`.
  const prototype = Object.getPrototypeOf(value);
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return null;
  return `an instance of ${prototype.constructor?.name}`;
}
