import { expect, test } from 'vitest';
import { drawPlan, FOUNDER_LOSSES, type FounderLoss } from '../plan.ts';
import { loseFounders } from './lost-founders.ts';

async function run(seed: number, kind: FounderLoss) {
  const { stage, failure } = await loseFounders(drawPlan(seed), kind, { trace: null, planted: {} });
  expect(failure, `seed ${seed} with founderLoss ${kind}`).toBeNull();
  return stage;
}

test.each(FOUNDER_LOSSES)('a sole founder loses its disk, and nothing breaks: %s', async (kind) => {
  expect((await run(1, kind)).plan.founders).toBe(1);
});

test('one of two founders that lost its disk unseen elects no laggard', async () => {
  const { plan, counters } = await run(6, 'othersDown');
  expect([plan.founders, plan.members]).toEqual([2, 3]);
  expect(counters.get('sometimes: founder returned with a fetched member list')).toBe(1);
});

test('a founder without the login for --join finds its cluster through the callers', async () => {
  expect((await run(42, 'othersStop')).plan.founders).toBe(3);
});

test('a written second life is suspended, and campaigns count that', async () => {
  const options = { trace: null, planted: {} };
  for (let seed = 1; seed <= 10; seed++) {
    const { stage, failure } = await loseFounders(drawPlan(seed), 'othersDown', options);
    expect(failure, `seed ${seed} with founderLoss othersDown`).toBeNull();
    if (stage.counters.get('sometimes: second life suspended') > 0) return;
  }
  expect.unreachable('no second life was suspended');
});
