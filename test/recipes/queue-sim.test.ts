import { expect, test } from 'vitest';
import { seedsOr } from '../../src/io/testing/variables.ts';
import { simulate } from '../../src/sim/app/index.ts';
import { application } from './queue-application.ts';

/** `SEED=1-1000` makes a campaign. */
const seeds = seedsOr(2);

test('each acknowledged job commits once, groups keep their order, and no key leaks', {
  timeout: 60_000 * seeds.length,
}, async () => {
  expect((await simulate({ ...application(true), seeds })).faults).toBeGreaterThan(0);
});

test('without its fence, a job commits twice', { timeout: 600_000 }, async () => {
  const { check, ...unfenced } = application(false);
  let verdict: unknown = null;
  // About one seed in thirteen finds it.
  for (let first = 1; first < 300 && verdict === null; first += 5) {
    await simulate({
      ...unfenced,
      seeds: Array.from({ length: 5 }, (_, at) => first + at),
      // A failed check would have its faults shortened, which takes a minute.
      async check(context) {
        try {
          await check?.(context);
        } catch (error) {
          verdict = error;
        }
      },
    });
  }
  expect(String(verdict)).toContain('committed twice');
});
