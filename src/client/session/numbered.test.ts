import { expect, test } from 'vitest';
import type { Clerk } from '../clerk.ts';
import { MachineWorld } from '../testing/machine-world.ts';

const NAMED = { session: 's' };

type Write = (clerk: Clerk, amount: number) => Promise<{ readonly repeated?: boolean }>;

test.each<[string, Write]>([
  ['put', (clerk, amount) => clerk.put('k', `${amount}`, { seq: 1 })],
  ['append', (clerk, amount) => clerk.append('k', `${amount}`, { seq: 1 })],
  ['increment', (clerk, by) => clerk.increment('k', { by, seq: 1 })],
  [
    'txn',
    (clerk, amount) => clerk.txn({ success: [{ put: 'k', value: `${amount}` }] }, { seq: 1 }),
  ],
])('a repeated %s with another value is refused, unless strictSeq is off', async (_, write) => {
  const world = new MachineWorld();
  await world.run(write(await world.clerk(NAMED), 7));
  const clerk = await world.clerk(NAMED);
  expect((await world.run(write(clerk, 7))).repeated).toBe(true);
  expect(await world.refusal(write(clerk, 500))).toMatchObject({
    code: 'SEQ_REUSED',
    outcome: 'unknown',
    message: expect.stringContaining('seq 1 has run'),
  });
  const lenient = await world.clerk({ ...NAMED, strictSeq: false });
  expect((await world.run(write(lenient, 500))).repeated).toBe(true);
  expect(await world.run(lenient.get('k'))).toBe('7');
});

test('a repeat may have read a newer revision for its condition', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk(NAMED);
  const write = (modRevision: number) =>
    clerk.txn(
      { compares: [{ key: 'k', modRevision }], success: [{ put: 'k', value: '' }] },
      { seq: 1 },
    );
  const { revision } = await world.run(write(0));
  expect((await world.run(write(revision))).repeated).toBe(true);
});

test('a first numbered write keeps its place before a write without a seq', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk(NAMED);
  await world.run(Promise.all([clerk.append('k', 'a', { seq: 1 }), clerk.append('k', 'b')]));
  expect(await world.run(clerk.get('k'))).toBe('ab');
});

test('a name that cannot be checked stops only new numbered writes', async () => {
  const world = new MachineWorld();
  await world.run((await world.clerk(NAMED)).put('k', '', { seq: 1 }));
  world.cluster.fate = ({ type }) => (type === 'query' ? { code: 'PERMISSION_DENIED' } : 'serve');
  const clerk = await world.clerk(NAMED);
  expect((await world.run(clerk.put('k', '', { seq: 1 }))).repeated).toBe(true);
  expect((await world.refusal(clerk.put('new', '', { seq: 2 }))).outcome).toBe('unknown');
  expect((await world.run(clerk.put('unnumbered', ''))).seq).toBe(2);
});

test('a clerk that outlives its session does not begin its numbers again', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk({ ...NAMED, sessionTtlMs: 2_000 });
  const pay = () => clerk.increment('paid', { seq: 1 });
  await world.run(pay());
  await world.clock.advanceAsync(7_000);
  for (const _try of [1, 2]) expect((await world.refusal(pay())).outcome).toBe('unknown');
  expect(await world.run(clerk.get('paid'))).toBe('1');
});
