import { expect, test } from 'vitest';
import { simulate } from './index.ts';

test('an operator adds, replaces and removes members, and all promises hold', async () => {
  let missing = ['member added', 'new member got its vote', 'member replaced', 'member removed'];
  for (let seed = 17; seed < 40 && missing.length > 0; seed++) {
    const { counters, failure } = await simulate(seed, {
      ...{ members: 3, safetyMs: 15_000, faults: ['changeMembers'], quiet: true },
      ...{ watchers: 0, holders: 0 },
    });
    expect(failure, `seed ${seed}`).toBeNull();
    missing = missing.filter((kind) => counters.get(`sometimes: ${kind}`) === 0);
  }
  expect(missing).toEqual([]);
});
