/* The environment variables that steer tests. docs/internals/TESTING.md describes them. */

/** Parses `7`, `1-100` or `3,8,20-25`. */
export function parseSeeds(text: string): number[] {
  return text.split(',').flatMap((part) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
    const length = Number(last) - Number(first) + 1;
    if (!(length > 0)) throw new Error(`SEED: '${part}' is no seed, and no range such as 1-100`);
    return Array.from({ length }, (_, at) => Number(first) + at);
  });
}

const { SEED: seedText, QUORATE_TEST_SCALE: scale } = process.env;
if (scale && scale !== 'wide' && scale !== 'full') {
  throw new Error(`QUORATE_TEST_SCALE: expected wide or full, got '${scale}'`);
}

/** The seeds that the variable `SEED` names, or null without it. */
export const GIVEN_SEEDS: readonly number[] | null = seedText ? parseSeeds(seedText) : null;

/** The seed of a test that needs only one: the first given seed, or 1. */
export const SEED: number = GIVEN_SEEDS?.[0] ?? 1;

/** The given seeds, or else `count` seeds from `first` on. */
export function seedsOr(count: number, first = 1): readonly number[] {
  return GIVEN_SEEDS ?? Array.from({ length: count }, (_, at) => first + at);
}

/** `UPDATE_GOLDEN=1` lets tests rewrite their golden files. */
export const UPDATE_GOLDEN: boolean = process.env['UPDATE_GOLDEN'] === '1';

/** `QUORATE_TEST_SCALE=full` gives each campaign its full length. */
export const FULL: boolean = scale === 'full';

/**
 * Chooses a size by `QUORATE_TEST_SCALE`. `npm test` takes `quick`.
 * `.ci/run full` finds the test files that call this function, and runs them with their wide sizes.
 */
export function sized<T>(sizes: { readonly quick: T; readonly wide: T; readonly full?: T }): T {
  if (FULL) return sizes.full ?? sizes.wide;
  return scale ? sizes.wide : sizes.quick;
}
