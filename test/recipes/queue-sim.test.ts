import { expect, test } from 'vitest';
import { simulate } from '../../src/sim/app/index.ts';
import { application } from './queue-application.ts';

/** SEEDS=1000 makes a campaign, and FIRST_SEED moves it. */
const SEEDS = Number(process.env['SEEDS'] ?? 2);
const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);

test('each acknowledged job commits once, groups keep their order, and no key leaks', {
  timeout: 60_000 * SEEDS,
}, async () => {
  const seeds = Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at);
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
