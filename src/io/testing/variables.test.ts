import { expect, test } from 'vitest';
import { parseSeeds } from './variables.ts';

test('SEED names one seed, a range, or a list of both', () => {
  expect(parseSeeds('0')).toEqual([0]);
  expect(parseSeeds('3,8,20-22')).toEqual([3, 8, 20, 21, 22]);
});

test.each(['x', '-1', '1.5', '9-3', '1,'])('SEED=%s is refused', (text) => {
  expect(() => parseSeeds(text)).toThrow(/^SEED: '.*' is no seed, and no range such as 1-100$/);
});
