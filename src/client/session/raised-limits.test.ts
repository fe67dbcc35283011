import { expect, test } from 'vitest';
import { HIGHEST_LIMITS } from '../../api/index.ts';
import { World } from '../testing/world.ts';

test.each([
  ['has run', 'cutAfter', 'applied'],
  ['has not run', 'cut', 'TOO_LARGE'],
] as const)('a leader with lower limits tells that a large write %s', async (_, fate, outcome) => {
  const world = new World();
  const { cluster } = world;
  cluster.member(0).limits = HIGHEST_LIMITS;
  const clerk = await world.clerk();
  await world.run(clerk.put('before', 'v'));
  cluster.fate = () => {
    cluster.leader = 1;
    cluster.fate = () => 'serve';
    return fate;
  };
  const put = clerk.put('large', new Uint8Array(2_000_000));
  expect(
    await world.run(
      put.then(
        () => 'applied',
        ({ code }) => code,
      ),
    ),
  ).toBe(outcome);
  await world.run(clerk.put('after', 'v'));
  expect((await world.run(clerk.get('large'))) !== null).toBe(outcome === 'applied');
});
