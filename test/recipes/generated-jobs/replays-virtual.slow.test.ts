import { expect, test } from 'vitest';
import { seedsOr, sized } from '../../../src/io/testing/variables.ts';
import { collectWarnings } from '../../../src/jobs/testing/job-scene.ts';
import { documentedWaitMs, playReplays } from './replays.ts';

/** `exhaustive` runs 2,000 handlers. The hours of a seed cost more than its handlers. */
const seeds = seedsOr(sized({ quick: 1, full: 2, exhaustive: 4 }));
const handlers = sized({ quick: 15, wide: 100, exhaustive: 500 });
const warnings = collectWarnings();

test.each(seeds)('with removedSteps, no race flips with SEED=%i', async (seed) => {
  const jobs = await playReplays({ seed, handlers, isDeclared: true });
  const wrong = jobs.filter(({ flipped, isDone }) => flipped.length > 0 || !isDone);
  expect(wrong.map((job) => JSON.stringify(job))).toEqual([]);
  for (const { error, parts } of jobs.filter((job) => job.error !== null)) {
    expect(error).toMatch(/has not called "(?!old).*removedSteps/);
    const isLong = (part: (typeof parts)[number]): boolean =>
      part.type === 'permit' || (part.type === 'race' && part.slowMs >= 28 * 60_000);
    expect(parts.some(isLong), JSON.stringify(parts)).toBe(true);
  }
  // An await after an added step looks like a race.
  const mayWarn = ({ parts }: (typeof jobs)[number]): boolean =>
    parts.some(({ type }) => type === 'added');
  for (const { id } of jobs.filter((job) => !mayWarn(job)))
    expect(warnings()).not.toContain(`"${id}": the handler has called`);
  expect(warnings()).not.toContain('goes on without');
});

test.each(seeds)(
  'without it, all jobs end, and only a long wait flips with SEED=%i',
  async (seed) => {
    const jobs = await playReplays({ seed, handlers, isDeclared: false });
    expect(jobs.filter(({ error }) => error !== null)).toEqual([]);
    // After one flip, the handler is on another branch.
    const isEarly = ({ flipped: [race] }: (typeof jobs)[number]): boolean =>
      race !== undefined && race.slowMs < documentedWaitMs(race);
    expect(jobs.filter(isEarly).map((job) => JSON.stringify(job))).toEqual([]);
  },
);
