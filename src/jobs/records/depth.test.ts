import { expect, test } from 'vitest';
import { jobOf, Keys } from '../format/index.ts';
import { generationOf, storedDepthBelow } from './depth.ts';

const ORDER = '0000000000000007-0123456789abcde-00000001-0001';
/** A child as release 0.7.0 stores it, at any depth. */
const CHILD =
  `{"v":1,"id":"b","group":null,"attempts":0,"addedMs":1,"keepMs":600000,` +
  `"parent":{"queue":"q","id":"a","order":"${ORDER}","name":"sub"}}`;

function childAt(suffix: string, value = CHILD) {
  const keys = new Keys('q');
  const key = `${keys.ready}${ORDER}${suffix}`;
  return { entry: { key, modRevision: 8 }, job: jobOf(keys, { key, value }) };
}

test('a child stores its depth only beyond its order, and an older one counts by its order', () => {
  const deep = childAt('-z', CHILD.replace('"sub"', '"sub","depth":90'));
  const children = [childAt('-1'), childAt('-y'), childAt('-z'), deep];
  expect(children.map(generationOf)).toEqual([1, 34, 35, 90]);
  expect(children.map(storedDepthBelow)).toEqual([undefined, undefined, 36, 91]);
});
