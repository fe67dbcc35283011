import { KvError } from '../api/index.ts';
import { unknownOptions } from '../io/index.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** A kind of argument, with the words that describe it in an error. */
export interface Rule {
  readonly expected: string;
  readonly accepts: (value: unknown) => boolean;
}

/** A rule for every option of `T`. */
export type Rules<T> = Readonly<Record<keyof T, Rule>>;

const SHOWN_BYTES_MAX = 60;

export const FUNCTION = ofType('function', 'a function');
export const STRING = ofType('string', 'a string');
export const BOOLEAN = ofType('boolean', 'true or false');
const ANY_CLERK = withMethod('atomically', 'the result of await Clerk.connect()');
/** The recipes store text. A clerk of the first releases names no format. */
const TEXT_FORMAT: Rule = {
  expected: `"text", as of clerk.within('', { as: 'text' })`,
  accepts: (format) => format === undefined || format === 'text',
};
export const SIGNAL = withMethod('throwIfAborted', 'an AbortSignal');
export const LEASE_TTL = integer(RECIPE_LIMITS.ttlMsMin, RECIPE_LIMITS.timerMsMax);
export const TIMEOUT = integer(1, RECIPE_LIMITS.timerMsMax);
export const KEEP = integer(RECIPE_LIMITS.ttlMsMin, RECIPE_LIMITS.keepMsMax);
export const NAME: Rule = {
  expected: `a string of 1 to ${grouped(RECIPE_LIMITS.nameBytesMax)} bytes`,
  accepts: (value) =>
    typeof value === 'string' &&
    value !== '' &&
    Buffer.byteLength(value) <= RECIPE_LIMITS.nameBytesMax,
};
const OBJECT: Rule = {
  expected: 'an object',
  accepts: (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
};

/** Both bounds are inclusive. */
export function integer(min: number, max: number | null = null): Rule {
  return {
    expected: `an integer from ${grouped(min)}${max === null ? '' : ` to ${grouped(max)}`}`,
    accepts: (value) =>
      Number.isSafeInteger(value) && Number(value) >= min && (max === null || Number(value) <= max),
  };
}

/** Unlike `instanceof`, this accepts objects from another realm or another copy of a package. */
export function withMethod(name: string, expected: string): Rule {
  return { expected, accepts: (value) => typeof Object(value)[name] === 'function' };
}

/** @throws KvError INVALID_ARGUMENT if the rule refuses the value. */
export function check(what: string, value: unknown, rule: Rule): void {
  if (rule.accepts(value)) return;
  throw new KvError('INVALID_ARGUMENT', `${what}: expected ${rule.expected}, got ${shown(value)}`);
}

/** @throws KvError INVALID_ARGUMENT */
export function checkClerk(what: string, clerk: unknown): void {
  check(`${what}: clerk`, clerk, ANY_CLERK);
  check(`${what}: clerk.format`, Object(clerk).format, TEXT_FORMAT);
}

/** @throws KvError INVALID_ARGUMENT for an unknown option or a wrong value. */
export function checkOptions<T extends object>(what: string, options: T, rules: Rules<T>): void {
  check(`${what}: options`, options, OBJECT);
  const [unknown] = unknownOptions(options, rules);
  if (unknown !== undefined) throw new KvError('INVALID_ARGUMENT', `${what}: ${unknown}`);
  for (const [name, rule] of Object.entries<Rule>(rules)) {
    const value: unknown = Reflect.get(options, name);
    if (value !== undefined) check(`${what}: ${name}`, value, rule);
  }
}

/** A name as one part of a key, so that the keys of `a/b` are not below those of `a`. */
export function segment(name: string): string {
  return name.replace(/[%/]/g, encodeURIComponent);
}

/** A number with thousands separators. `toLocaleString` would cost each process 5 MiB. */
export function grouped(value: number): string {
  return String(value).replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ','));
}

function ofType(type: string, expected: string): Rule {
  return { expected, accepts: (value) => typeof value === type };
}

function shown(value: unknown): string {
  if (typeof value === 'string') {
    const bytes = Buffer.byteLength(value);
    return bytes > SHOWN_BYTES_MAX ? `a string of ${grouped(bytes)} bytes` : JSON.stringify(value);
  }
  if (typeof value === 'function') return 'a function';
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value !== 'object' || value === null) return String(value);
  if (Array.isArray(value)) return 'an array';
  return 'then' in value ? 'a promise' : 'an object';
}
