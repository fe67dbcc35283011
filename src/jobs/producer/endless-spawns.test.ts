import { expect, test } from 'vitest';
import { collectFirstWarnings } from '../../io/testing/warnings.ts';
import { Keys, type Located, type StoredJob } from '../format/index.ts';
import { SpawnWatch } from './endless-spawns.ts';
import { HandlerProbe } from './handler-probe.ts';

const warnings = collectFirstWarnings();
const keys = new Keys('q');
const PARENT = { queue: 'q', id: 'p', order: '', name: 'sub' };

function jobWith(data: unknown, more: Partial<StoredJob> = {}): Located {
  const job = { id: 'a', group: null, attempts: 0, addedMs: 0, keepMs: 2_000, data, ...more };
  return { entry: { key: `${keys.ready}7-1`, modRevision: 8 }, job };
}

const childAt = (depth: number, data: unknown) => jobWith(data, { parent: { ...PARENT, depth } });

test.each<[string, Located, Located, number, number]>([
  ['999 copies', jobWith(1), jobWith(1), 999, 0],
  ['1,000 copies', jobWith(1), jobWith(1), 1_000, 1],
  ['1,000 jobs with other data', jobWith(1), jobWith(2), 1_000, 0],
  ['1,000 jobs with another name', jobWith(1), jobWith(1, { name: 'next' }), 1_000, 0],
  ['1,000 delayed copies', jobWith(1), jobWith(1, { dueMs: 5 }), 1_000, 0],
  ['one copy as the child of each of 25 jobs', jobWith(1), childAt(1, 1), 25, 0],
  ['20 copies as children of children', childAt(1, 1), childAt(2, 1), 20, 1],
  ['a copy in generation 20', childAt(20, 1), childAt(21, 1), 1, 1],
  ['a child with another token in generation 127', childAt(127, 'x'), childAt(128, 'y'), 1, 0],
  ['a child with another token in generation 128', childAt(128, 'x'), childAt(129, 'y'), 1, 1],
  ['a child that counts in generation 128', childAt(128, { n: 2 }), childAt(129, { n: 1 }), 1, 0],
])('%s', (_, spawner, { job }, times, expected) => {
  const watch = new SpawnWatch();
  const fresh = { job, json: JSON.stringify(job.data) };
  for (let time = 0; time < times; time++) watch.note({ keys, spawner, fresh });
  expect(warnings().length).toBe(expected);
});

test('the handler behind an add is found only for a while after ten equal adds', async () => {
  const [probe, taken] = [new HandlerProbe(), jobWith(1)];
  const found: boolean[] = [];
  for (let call = 0; call < 300; call++) {
    const handler = async () => (await null) ?? probe.callerOf('1');
    found.push((await probe.run(taken, handler)) === taken);
  }
  expect([found.indexOf(true), found.lastIndexOf(true)]).toEqual([10, 199]);
});
