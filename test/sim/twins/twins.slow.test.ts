import { expect, test } from 'vitest';
import { sized } from '../../../src/io/testing/variables.ts';
import { simulate } from '../../../src/sim/app/index.ts';
import { pageDirectory } from '../../../src/sim/app/testing/directory.ts';
import { FURTHER } from './further.ts';
import { KNOWN } from './known.ts';

const PROGRAMS = Object.entries({ ...KNOWN, ...FURTHER });

test.each(PROGRAMS)('simulate finds that %s', async (_, make) => {
  const run = simulate({ ...make(false), timelineDir: pageDirectory() });
  await expect(run).rejects.toThrow(/(AssertionError|has not returned).*It needs .*QUORATE_SEED=/s);
});

test.each(PROGRAMS)('the correction passes: %s', async (_, make) => {
  const { points } = await simulate({ ...make(true), ...sized({ quick: { seeds: 1 }, full: {} }) });
  expect(points.reached).toBeGreaterThan(0);
});
