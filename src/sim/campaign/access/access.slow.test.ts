import { expect, test } from 'vitest';
import { drawPlan, simulate } from '../../index.ts';

test('some runs have users, and the others are as they were', () => {
  const plans = Array.from({ length: 200 }, (_, i) => drawPlan(i + 1));
  const share = plans.filter(({ access }) => access !== null).length / plans.length;
  expect(share).toBeGreaterThan(0.15);
  expect(share).toBeLessThan(0.35);
  const [on, off] = [true, false].map((access) => drawPlan(7, { access }));
  expect({ ...on, access: null }).toEqual(off);
});

test('users work while their rights change, and every answer is judged', async () => {
  const calm = { members: 3, safetyMs: 10_000, faults: [], quiet: true };
  const { failure, counters } = await simulate(1, { access: true, ...calm });
  expect(failure).toBeNull();
  for (const what of ['allowed', 'PERMISSION_DENIED', 'query allowed', 'query PERMISSION_DENIED']) {
    expect(counters.get(`access: ${what}`), what).toBeGreaterThan(0);
  }
});
