import { suggest } from '../lib/index.ts';

/** All options of a function, by name: the compiler refuses a list that lacks one. */
export type OptionNames<T> = Readonly<Record<keyof T, true>>;

/** Warnings that are remembered; made-up names must not fill the memory. */
const TOLD_MAX = 1_000;
const told = new Set<string>();

/**
 * Warns once about each unknown option. An error would stop programs that work today. `meanings`
 * maps words that resemble no option to the intended one.
 */
export function warnOfUnknown(
  what: string,
  given: unknown,
  known: object,
  meanings: ReadonlyMap<string, string> = new Map(),
): void {
  for (const unknown of unknownOptions(given, known, meanings)) {
    const said = `${what}: ${unknown}; it is ignored`;
    if (told.has(said) || told.size === TOLD_MAX) continue;
    told.add(said);
    process.emitWarning(said, { type: 'QuorateWarning', code: 'QUORATE_UNKNOWN_OPTION' });
  }
}

/** A message for each unknown option, with the closest known one. */
export function unknownOptions(
  given: unknown,
  known: object,
  meanings: ReadonlyMap<string, string> = new Map(),
): readonly string[] {
  if (typeof given !== 'object' || given === null) return [];
  const unknown = Object.keys(given).filter((name) => !Object.hasOwn(known, name));
  return unknown
    .filter((name) => Reflect.get(given, name) !== undefined)
    .map((name) => {
      const names = Object.keys(known);
      const meant = meanings.get(name) ?? closest(name, names);
      const hint = meant === null ? `known are ${names.join(', ')}` : `did you mean "${meant}"?`;
      return `unknown option ${JSON.stringify(name)} (${hint})`;
    });
}

/** Also matches an option that only adds a unit, such as `ttlMs` for `ttl`. */
function closest(name: string, known: readonly string[]): string | null {
  const begun = known.find((each) => name.length > 1 && each.startsWith(name));
  return begun ?? suggest(name, known);
}
