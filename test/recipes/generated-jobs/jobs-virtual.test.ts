import { beforeEach, expect, test, vi } from 'vitest';
import { seedsOr, sized } from '../../../src/io/testing/variables.ts';
import { THEME_NAMES } from './draw.ts';
import { verdictOf } from './verdict.ts';

/** A seed has 20 jobs that share three handlers. `wide` runs 2,000 jobs, `full` 2,000 handlers. */
const seeds = seedsOr(sized({ quick: THEME_NAMES.length, wide: 100, full: 250, exhaustive: 675 }));

beforeEach(() => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  return () => warned.mockRestore();
});

test.each(seeds)("one job's trouble harms no other job with SEED=%i", async (seed) => {
  const { broken, report } = await verdictOf(seed);
  expect(broken, report).toEqual([]);
});
