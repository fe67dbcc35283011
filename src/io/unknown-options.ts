import { misspelled, suggest } from '../lib/index.ts';
import type { WarningCode } from './warnings.ts';

/** All options of a function, by name: the compiler refuses a list that lacks one. */
export type OptionNames<T> = Readonly<Record<keyof T, true>>;

/** How to judge the unknown options of one function. */
export interface OptionRules {
  /** Maps words that resemble no option to the intended one. */
  readonly meanings?: ReadonlyMap<string, string>;
  /** Matches names that must not be ignored. It sees `ttlMs` and `TTL_MS` as `ttl ms`. */
  readonly risky?: RegExp | undefined;
}

/** Warnings that are remembered; made-up names must not fill the memory. */
const TOLD_MAX = 1_000;
export const told = new Set<string>();

/** Prints a process warning, once for each text. */
export function warnOnce(code: WarningCode, said: string): void {
  if (told.has(said) || told.size === TOLD_MAX) return;
  told.add(said);
  process.emitWarning(said, { type: 'QuorateWarning', code });
}

/**
 * Returns the message for an unknown option that is risky, or is a misspelling of a risky one.
 * Otherwise it warns and returns null, because an error would stop programs that work today.
 */
export function screenOptions(
  what: string,
  given: unknown,
  known: object,
  { meanings, risky }: OptionRules,
): string | null {
  const unknown = unknownNames(given, known);
  if (unknown.length === 0) return null;
  const said = (name: string): string => `${what}: ${describe(name, known, meanings)}`;
  const isRisky = (name: string): boolean => risky?.test(wordsOf(name)) === true;
  const refused = unknown.find(
    (name) => isRisky(name) || isRisky(misspelled(name, Object.keys(known)) ?? ''),
  );
  if (refused !== undefined) return said(refused);
  for (const name of unknown) warnOnce('QUORATE_UNKNOWN_OPTION', `${said(name)}; it is ignored`);
  return null;
}

/** A message for each unknown option, with the closest known one. */
export function unknownOptions(
  given: unknown,
  known: object,
  meanings?: OptionRules['meanings'],
): readonly string[] {
  return unknownNames(given, known).map((name) => describe(name, known, meanings));
}

function unknownNames(given: unknown, known: object): readonly string[] {
  if (typeof given !== 'object' || given === null) return [];
  return Object.keys(given).filter(
    (name) => !Object.hasOwn(known, name) && Reflect.get(given, name) !== undefined,
  );
}

function describe(name: string, known: object, meanings?: OptionRules['meanings']): string {
  const names = Object.keys(known);
  const meant = suggest(name, names, meanings);
  const hint = meant === null ? `known are ${names.join(', ')}` : `did you mean "${meant}"?`;
  return `unknown option ${JSON.stringify(name)} (${hint})`;
}

function wordsOf(name: string): string {
  return name.replaceAll(/(?<=[a-z])(?=[A-Z])|[_-]/g, ' ').toLowerCase();
}
