import { expect, test } from 'vitest';
import { collectFirstWarnings } from '../../io/testing/warnings.ts';
import { withQueue } from '../testing/job-scene.ts';
import type { AddOptions } from './options.ts';

const warnings = collectFirstWarnings();
const deduplication = { id: 'a', replace: true };
const LANES = { group: 'g', groupConcurrency: 2 };

test.each<[AddOptions, AddOptions, string | null]>([
  [LANES, { ...LANES, groupConcurrency: 7 }, 'groupConcurrency'],
  [{ keepHistory: true }, { keepHistory: false }, 'keepHistory'],
  [{ keepMs: 5_000 }, { keepMs: 600_000 }, 'keepMs'],
  [{ group: 'g' }, { delayMs: 5_000 }, 'delayMs'],
  [{ ...LANES, keepHistory: true, keepMs: 5_000 }, { ...LANES, delayMs: 5_000 }, null],
])('replacing a job of %j with %j warns of %s', (first, second, option) =>
  withQueue(async ({ jobs }) => {
    await jobs.add(1, { ...first, deduplication });
    await jobs.add(2, { ...second, deduplication });
    const expected = option === null ? [] : [expect.stringContaining(`${option} has no effect`)];
    expect(warnings()).toEqual(expected);
  }),
);
