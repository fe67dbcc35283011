import { expect, test } from 'vitest';
import { drawPlan } from '../plan.ts';
import { loseMajority } from './lost-majority.ts';

test('a survivor keeps its writes through power cuts', async () => {
  const options = { trace: null, planted: {} };
  for (let seed = 1; seed <= 20; seed++) {
    const { stage, failure } = await loseMajority(drawPlan(seed), options);
    expect(failure, `seed ${seed}`).toBeNull();
    if (stage.counters.get('sometimes: power cut during a recovery') > 0) return;
  }
  expect.unreachable('the power never failed');
});
