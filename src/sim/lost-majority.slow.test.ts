import { expect, test } from 'vitest';
import { loseMajority } from './lost-majority.ts';
import { drawPlan, RECOVERIES } from './plan.ts';

test.each(RECOVERIES)('a survivor keeps its writes through power cuts: %s', async (kind) => {
  const options = { trace: null, planted: {} };
  for (let seed = 1; seed <= 20; seed++) {
    const { stage, failure } = await loseMajority(drawPlan(seed), kind, options);
    expect(failure, `seed ${seed} with recovery ${kind}`).toBeNull();
    if (stage.counters.get('sometimes: power cut during a recovery') > 0) return;
  }
  expect.unreachable('the power never failed');
});
