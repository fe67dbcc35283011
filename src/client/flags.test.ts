import { expect, test } from 'vitest';
import type { Clerk } from './index.ts';
import { MachineWorld } from './testing/machine-world.ts';

const ALL = { prefix: '' };

type Call = (clerk: Clerk, options: object) => Promise<unknown>;

const CALLS: readonly [name: string, call: Call, flags: string][] = [
  ['range', (clerk, odd) => clerk.range(ALL, odd), 'descending keysOnly countOnly serializable'],
  ['get', (clerk, odd) => clerk.get('a', odd), 'serializable'],
  ['scan', (clerk, odd) => clerk.scan(ALL, odd)[Symbol.asyncIterator]().next(), 'descending'],
  ['put', (clerk, odd) => clerk.put('a', '', odd), 'prevKv'],
  ['delete', (clerk, odd) => clerk.delete('z', odd), 'prevKv'],
  ['txn', (clerk, odd) => clerk.txn({ success: [{ range: ALL, ...odd }] }), 'descending keysOnly'],
  ['watch', (clerk, odd) => clerk.watch(ALL, odd), 'prevKv'],
  ['timeToLive', (clerk, odd) => clerk.leases.timeToLive(7n, odd), 'keys'],
];

test.each(CALLS)('%s refuses a flag that means neither true nor false', async (_, call, flags) => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  for (const flag of flags.split(' ')) {
    for (const value of ['yes', 2, {}]) {
      const { code, message } = await world.refusal((async () => call(clerk, { [flag]: value }))());
      expect([code, message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining(flag)]);
    }
  }
});

test.each([
  ['true', 'b'],
  [1, 'b'],
  ['false', 'a'],
  ['', 'a'],
])('descending: %j, as from a query string, begins with %s', async (descending, first) => {
  const world = new MachineWorld();
  for (const key of ['a', 'b']) world.put(key);
  const clerk = await world.clerk();
  const { entries } = await world.run(clerk.range(ALL, { descending } as object));
  expect(entries[0]?.key).toBe(first);
});

test.each([5_000, 'EX', { KEEPTTL: true }, { lifetime: 5 }])(
  'put with %j in place of its options stores nothing',
  async (odd) => {
    const world = new MachineWorld();
    const clerk = await world.clerk();
    const { code } = await world.refusal(clerk.put('k', 'v', odd as object));
    expect([code, world.backend.machine.keys]).toEqual(['INVALID_ARGUMENT', 0]);
  },
);

test('a span with a suffix deletes nothing', async () => {
  const world = new MachineWorld();
  world.put('u/1');
  const clerk = await world.clerk();
  const span = { prefix: 'u/', suffix: '2' };
  expect((await world.refusal(clerk.delete(span))).code).toBe('INVALID_ARGUMENT');
});
