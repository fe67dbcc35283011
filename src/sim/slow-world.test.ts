import { expect, test } from 'vitest';
import { seedsOr, sized } from '../io/testing/variables.ts';
import { drawPlan, SLOWNESSES } from './plan.ts';
import { runSlowWorld } from './slow-world.ts';

test.each(SLOWNESSES)('slowness causes no election, failure or copies: %s', async (slowness) => {
  for (const seed of seedsOr(sized({ quick: 1, full: 10 }))) {
    const { failure } = await runSlowWorld(drawPlan(seed), slowness, { trace: null, planted: {} });
    expect(failure, `SEED=${seed} npx vitest run slow-world`).toBeNull();
  }
});
