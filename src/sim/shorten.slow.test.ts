import { expect, test } from 'vitest';
import { BUGS } from './campaign/bugs/all.ts';
import { type PlanChanges, shorten, simulate } from './index.ts';

const CHANGES: PlanChanges = {
  members: 1,
  safetyMs: 5_000,
  faults: ['powerCut', 'pauseClerk', 'slowLink', 'cutClient'],
};
/** The most faults that a shortened failure may keep. */
const FAULTS_MAX = 2;
const SEEDS_MAX = 20;

test('a failure is shortened to the single faults that it needs, and they suffice', async () => {
  const bug = BUGS.find(({ name }) => name === 'the name of a new segment is not synced');
  const options = { ...CHANGES, planted: bug?.planted ?? {} };
  let seed = 1;
  let failed = await simulate(seed, options);
  while ((failed.failure === null || failed.faults.length <= FAULTS_MAX) && seed < SEEDS_MAX) {
    failed = await simulate(++seed, options);
  }
  expect(failed.failure, `seeds 1 to ${seed}`).not.toBeNull();
  const { changes, result } = await shorten(failed, options, simulate);
  expect(result.faults.length, `seed ${seed}`).toBeLessThanOrEqual(FAULTS_MAX);
  expect(result.faults.length).toBeLessThan(failed.faults.length);
  expect(result.faults.map(({ kind }) => kind)).toContain('powerCut');
  expect(changes.only).toEqual(result.faults.map(({ id }) => id));
  // The changes alone must reproduce the failure, without the reduced run length.
  const again = await simulate(seed, changes);
  expect(again.failure?.message).toBe(result.failure?.message);
  expect(again.faults).toEqual(result.faults);
});

test('every fault that is left out is left out, and the others strike when they did', async () => {
  const all = await simulate(3, { ...CHANGES, safetyMs: 12_000 });
  const kept = all.faults.filter((_, i) => i % 2 === 0);
  const only = kept.map(({ id }) => id);
  const some = await simulate(3, { ...CHANGES, safetyMs: 12_000, only });
  expect(kept.length).toBeGreaterThan(2);
  const times = new Map(all.faults.map(({ id, atMs }) => [id, atMs]));
  for (const { id, atMs } of some.faults) expect([id, atMs]).toEqual([id, times.get(id)]);
  expect(some.faults.every(({ id }) => kept.some((one) => one.id === id))).toBe(true);
});
