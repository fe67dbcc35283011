import { KvError, STEP_TYPES } from '../api/index.ts';
import { screenOptions, unknownOptions } from '../io/index.ts';
import { expectObject, expectSignal } from './arguments.ts';
import { expectFormat } from './text.ts';

/* Checks for unknown options. Each function's names stand beside its options' type, or its call. */

/** @throws KvError INVALID_ARGUMENT for an unknown option or format. */
export function rejectUnknownOptions(what: string, given: object, known: object): void {
  expectObject(given, `${what}, options`);
  refuseUnknown(`${what}: `, given, known);
  expectSignal(Reflect.get(given, 'signal'));
  expectFormat(Reflect.get(given, 'as'));
}

/** Option names that other clients use. */
const MEANINGS = new Map([
  ['if', 'compares'],
  ['then', 'success'],
  ['else', 'failure'],
  ['end', 'to'],
  ['start', 'from'],
]);

const GUARDS =
  'if|unless|when|where|compares?|conditions?|guards?|expect(ed)?|match|filter|only|exists?|' +
  'absent|nx|xx|cas|version|overwrite|ignore|dry|seq|prev (value|index)|then|else|success|failure';
const REVISIONS = 'rev|revision';
const BOUNDS =
  `${REVISIONS}|prefix|range|from|to|start|end|since|until|before|after|[gl]te?|limit|offset|` +
  'count|suffix|pattern|glob|reverse|desc|order|^(min|max)$';
const EXPIRIES = '(keep)?ttl(ms)?|lifetime|expir[a-z]*|ex|px|max age|lease';
/** A step with two of these would run only one. */
const STEPS = STEP_TYPES.join('|').replace(/[A-Z]/g, ' $&').toLowerCase();

function anyOf(...words: readonly string[]): RegExp {
  return new RegExp(`\\b(${words.join('|')})\\b`);
}

/** Words of unknown options that a function refuses, because it would do more than was asked. */
export const RISKY = {
  write: anyOf(GUARDS, BOUNDS, EXPIRIES),
  compact: anyOf(GUARDS, BOUNDS),
  step: anyOf(GUARDS, BOUNDS, EXPIRIES, STEPS),
  rangeStep: anyOf(BOUNDS, STEPS),
  condition: anyOf(GUARDS, BOUNDS, 'value|lease|is|not|op|operator|relation|result'),
  span: anyOf(GUARDS, BOUNDS, 'key'),
  revision: anyOf(REVISIONS),
  bound: anyOf(BOUNDS),
  expiry: anyOf(EXPIRIES),
  connect: anyOf('prefix|namespace|ssl|tls|https|secure|ca|cacert|cert'),
} as const;

/**
 * Only warns about an unknown option that looks harmless.
 * @throws KvError INVALID_ARGUMENT for one that looks like a guard, a bound or an expiry.
 */
export function warnUnknownOptions(
  what: string,
  given: unknown,
  known: object,
  risky?: RegExp,
): void {
  if (given === null) expectObject(given, `${what}, options`);
  const said = screenOptions(what, given, known, { meanings: MEANINGS, risky });
  if (said !== null) throw new KvError('INVALID_ARGUMENT', said);
}

/**
 * Refuses every unknown option.
 * @throws KvError INVALID_ARGUMENT
 */
export function refuseUnknown(what: string, given: unknown, known: object): void {
  const [first] = unknownOptions(given, known);
  if (first !== undefined) throw new KvError('INVALID_ARGUMENT', `${what}${first}`);
}
