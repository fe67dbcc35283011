import fc from 'fast-check';
import { expect, test } from 'vitest';

test('property tests draw the same inputs in every run', () => {
  expect(fc.sample(fc.nat(), 5)).toEqual(fc.sample(fc.nat(), 5));
});
