import { KvError } from '../api/index.ts';
import { warnOnce } from '../io/index.ts';
import { contentLossOf } from '../lib/index.ts';
import { check, grouped } from './arguments.ts';
import { messageOf } from './failures.ts';

const ADVICE = 'use plain objects, arrays, strings or finite numbers';

type Method = (...given: never[]) => unknown;

/** A value after it was stored as JSON. A `Date` is a string, and an object has no methods. */
export type Jsonified<T> = unknown extends T
  ? T
  : T extends { toJSON(): infer Json }
    ? Json
    : T extends string | number | boolean
      ? T
      : T extends readonly unknown[]
        ? { [At in keyof T]: T[At] extends undefined ? null : Jsonified<T[At]> }
        : T extends object
          ? { [Name in keyof T as T[Name] extends Method ? never : Name]: Jsonified<T[Name]> }
          : T;

/**
 * A caller's value as JSON; undefined stays undefined.
 * @throws KvError INVALID_ARGUMENT if JSON cannot hold it; TOO_LARGE.
 */
export function jsonOf(
  what: string,
  value: unknown,
  bytesMax: number,
  replacer: typeof refuseLoss,
): string | undefined {
  if (value === undefined) return undefined;
  // A forgotten await would store "{}".
  const accepts = (given: unknown): boolean =>
    !['function', 'symbol'].includes(typeof given) && !(given instanceof Promise);
  check(what, value, { expected: 'a value that JSON can hold', accepts });
  let text: string;
  try {
    text = JSON.stringify(value, replacer) ?? 'null';
  } catch (cause) {
    throw new KvError('INVALID_ARGUMENT', `${what} is not JSON: ${messageOf(cause)}`, { cause });
  }
  const bytes = Buffer.byteLength(text);
  if (bytes <= bytesMax) return text;
  const said = `${what} has ${grouped(bytes)} bytes as JSON; at most ${grouped(bytesMax)} fit`;
  throw new KvError('TOO_LARGE', `${said}: store it elsewhere, and pass its name`);
}

/** JSON alone would store a full Map as `{}`. */
export function refuseLoss(_name: string, value: unknown): unknown {
  const lost = contentLossOf(value);
  if (lost === null) return value;
  throw new TypeError(`it holds ${lost}; ${ADVICE}`);
}

/** Warns where `refuseLoss` throws. `what` names the kind of value, and holds no data. */
export function warnOfLoss(what: string): typeof refuseLoss {
  return (_name, value) => {
    const lost = contentLossOf(value);
    if (lost !== null)
      warnOnce('QUORATE_LOSSY_JSON', `${what} holds ${lost}, which JSON does not keep; ${ADVICE}`);
    return value;
  };
}
