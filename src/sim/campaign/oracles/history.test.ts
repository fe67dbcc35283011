import { expect, test } from 'vitest';
import { World } from '../../world/world.ts';
import { History } from './history.ts';

test.each([
  ['acknowledged', 60],
  ['notApplied', 60],
  ['unknown', 4],
  ['abandoned by a killed clerk', 8],
] as const)('writes that are %s move to a new register after %i', (ending, count) => {
  const history = new History(new World(1, null), null);
  const keys = Array.from({ length: 100 }, () => {
    const key = history.registerKey(0);
    const end = history.beginCall('c1', key, { type: 'put', value: history.token('c1') });
    if (ending !== 'abandoned by a killed clerk') end({ ending, output: null, deleted: null });
    return key;
  });
  expect(keys.filter((key) => key === keys[0])).toHaveLength(count);
});
