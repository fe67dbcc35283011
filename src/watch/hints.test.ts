import { expect, test } from 'vitest';
import { type Changes, type ChangesResult, decodeAnswer, prefixRange } from '../api/index.ts';
import { MachineWorld } from '../client/testing/machine-world.ts';
import { utf8Bytes } from '../lib/index.ts';

const RANGE = prefixRange(utf8Bytes('q/'));
const WAIT_MS = 5_000;

function setUp() {
  const world = new MachineWorld();
  const { backend, clock } = world;
  const answers: ChangesResult[] = [];
  const poll = (more: Partial<Changes>): void => {
    const from = backend.machine.revision + 1;
    const query = { type: 'changes', range: RANGE, from, skip: 0, prevKv: false } as const;
    backend.read(
      { serializable: false, query: { ...query, waitMs: WAIT_MS, ...more } },
      (bytes) => {
        answers.push(decodeAnswer(bytes) as ChangesResult);
      },
    );
  };
  const answeredAfter = (ms: number) => clock.advanceAsync(ms).then(() => answers.length);
  return { world, answers, poll, answeredAfter };
}

test('a value prefix leaves out other changes, which plain polls still get', async () => {
  const { world, answers, poll, answeredAfter } = setUp();
  for (const start of ['mine', 'never']) poll({ valuePrefix: utf8Bytes(start) });
  world.put('q/a', 'other');
  expect(await answeredAfter(0)).toBe(0);
  world.put('q/b', 'mine too');
  expect(await answeredAfter(0)).toBe(1);
  expect(await answeredAfter(WAIT_MS)).toBe(2);
  poll({ from: 2 });
  await answeredAfter(0);
  expect(answers.map(({ events }) => events.length)).toEqual([1, 0, 2]);
});
