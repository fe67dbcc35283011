import { isAbsolute, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Answer, Operation, Query, TxnOperation } from '../../api/index.ts';
import { bytesKey } from '../../lib/index.ts';
import { APP_LIMITS } from './limits.ts';

/* Short descriptions for the story of a failure. */

const STEPS_SHOWN = 3;
const FRAMES_MAX = 40;
const FRAME = /^ +at (?:async )?(?:.*? \()?(.+):(\d+):\d+\)?$/;
/** Frames of Node, of packages, and of this package where it is linked or built in place. */
const FOREIGN =
  /^node:|[\\/]node_modules[\\/]|[\\/](dist|src)[\\/](sim|client|recipes|embed|io|lib)[\\/]/;

export function seconds(ms: number): string {
  return ms < 100 ? `${Math.ceil(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

/** An error's name and message. It may come from another realm, as under Jest. */
export function errorText(error: unknown): string {
  const { name, message } = Object(error);
  return typeof message === 'string' ? `${name}: ${message.trim()}` : String(error);
}

/** The application's file and line that led here; null if the stack does not show them. */
export function callerText(): string | null {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = FRAMES_MAX;
  const { stack = '' } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  for (const frame of stack.split('\n')) {
    const [, place, line] = FRAME.exec(frame) ?? [];
    if (place === undefined || FOREIGN.test(place)) continue;
    const path = place.startsWith('file:') ? fileURLToPath(place) : place;
    if (isAbsolute(path)) return `${relative(process.cwd(), path)}:${line}`;
  }
  return null;
}

/** A call as its method, keys and values. */
export function requestText(method: string, request: Operation | Query): string {
  const part = 'type' in request ? request : request.query;
  if (part.type !== 'txn') return `${method}${argumentsOf(part)}`;
  const [first, second] = part.success;
  if (first?.type === method && second === undefined) return `${method}${argumentsOf(first)}`;
  const steps = part.success.slice(0, STEPS_SHOWN).map((step) => step.type + argumentsOf(step));
  if (part.success.length > STEPS_SHOWN) steps.push('…');
  return `${method} [${steps.join(', ')}]`;
}

/** The key of a `get` or a `put`; null for other calls. */
export function plainKeyOf(method: string, request: Operation | Query): string | null {
  const part = 'type' in request ? request : request.query;
  if (part.type === 'put') return bytesKey(part.key);
  return method === 'get' && part.type === 'range' ? bytesKey(part.range.from) : null;
}

function argumentsOf(part: Operation | TxnOperation | Query['query']): string {
  if ('value' in part) return ` ${shown(part.key)} = ${shown(part.value)}`;
  if ('key' in part) return ` ${shown(part.key)}`;
  if ('range' in part) return ` ${shown(part.range.from)}`;
  return part.type === 'leaseGrant' ? ` of ${seconds(part.ttlMs)}` : '';
}

export function answerText(answer: Answer): string {
  if (answer.type === 'txn') return answer.succeeded ? 'ok' : 'condition failed';
  if (answer.type !== 'range') return 'ok';
  const [first, second] = answer.kvs;
  if (first === undefined) return 'nothing';
  return second === undefined ? shown(first.value) : `${answer.kvs.length} keys`;
}

function shown(bytes: Uint8Array): string {
  const { shownCharactersMax } = APP_LIMITS;
  const text = Buffer.from(bytes.subarray(0, shownCharactersMax)).toString();
  return JSON.stringify(bytes.length > shownCharactersMax ? `${text}…` : text);
}
