import { expect, test } from 'vitest';
import type { Located } from '../format/index.ts';
import { storedDepthBelow } from './depth.ts';

const ORDER = '0000000000000007-0123456789abcde-00000001-0001';
function childAt(suffix: string, depth?: number): Located {
  return Object({ order: ORDER + suffix, job: { parent: { depth } } });
}

test('a child stores its depth only beyond its order, and an older one counts by its order', () => {
  const deep = childAt('-z', 90);
  const children = [childAt('-1'), childAt('-y'), childAt('-z'), deep];
  expect(children.map(storedDepthBelow)).toEqual([undefined, undefined, 36, 91]);
});
