import { expect, test } from 'vitest';
import { seedsOr, sized } from '../../../src/io/testing/variables.ts';
import { collectWarnings } from '../../../src/jobs/testing/job-scene.ts';
import { playReplays } from './replays.ts';

/** `exhaustive` runs 2,000 handlers. The hours of a seed cost more than its handlers. */
const seeds = seedsOr(sized({ quick: 1, full: 2, exhaustive: 4 }));
const handlers = sized({ quick: 15, wide: 100, exhaustive: 500 });
const warnings = collectWarnings();

test.each(seeds)(
  'no race flips, and only a long outage fails a job, with SEED=%i',
  async (seed) => {
    const jobs = await playReplays({ seed, handlers });
    const wrong = jobs.filter(({ flipped, isDone }) => flipped.length > 0 || !isDone);
    expect(wrong.map((job) => JSON.stringify(job))).toEqual([]);
    for (const { error, parts } of jobs.filter((job) => job.error !== null)) {
      expect(error).toMatch(/another winner.*has not reached [a-z ]*"(?!old)/);
      const isLong = (part: (typeof parts)[number]): boolean =>
        part.type === 'race' && part.slowMs >= 60_000;
      expect(parts.some(isLong), JSON.stringify(parts)).toBe(true);
    }
    expect(warnings()).toBe('');
  },
);
