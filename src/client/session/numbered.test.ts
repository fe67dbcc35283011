import { inspect } from 'node:util';
import { pino } from 'pino';
import { describe, expect, test } from 'vitest';
import { batch, once, queue, whileLeader, withLock } from '../../recipes/index.ts';
import { BatchWorld } from '../../recipes/testing/batch-world.ts';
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

describe('a program that goes on at lastSeq', () => {
  const OPTIONS = { ...NAMED, sessionTtlMs: 2_000 };

  /** A first run has paid "ab", and ended `pauseMs` ago. */
  async function afterFirstRun(pauseMs = 7_000): Promise<BatchWorld> {
    const world = new BatchWorld();
    const first = await world.clerk(OPTIONS);
    await world.run(pay(first, 'ab'));
    await world.run(first.close());
    await world.clock.advanceAsync(pauseMs);
    return world;
  }

  const pay = (clerk: Clerk, items: string) =>
    Promise.all([...items].map((item) => clerk.append('paid', item)));
  const goOn = (clerk: Clerk) => pay(clerk, 'abcd'.slice(clerk.session?.lastSeq));

  test('finishes while its session lives', async () => {
    const world = await afterFirstRun(0);
    const clerk = await world.clerk(OPTIONS);
    await world.run(goOn(clerk));
    expect(await world.run(clerk.get('paid'))).toBe('abcd');
  });

  test('pays nothing again under an expired name, however often it starts', async () => {
    const world = await afterFirstRun();
    for (const _start of [1, 2]) {
      const clerk = await world.clerk(OPTIONS);
      await world.run(clerk.put('started', ''));
      expect(await world.refusal(goOn(clerk.within('')))).toMatchObject({
        code: 'SESSION_LOST_UNKNOWN',
        message: expect.stringContaining('refuseExpiredSession: false'),
      });
      expect(await world.run(clerk.get('paid'))).toBe('ab');
    }
  });

  test.each([
    [0, 'abcd'],
    [7_000, 'ab'],
  ])('asks again if the first lookup fails after a pause of %i ms', async (pauseMs, paid) => {
    const world = await afterFirstRun(pauseMs);
    world.cluster.fate = ({ type }) => (type === 'query' ? { code: 'PERMISSION_DENIED' } : 'serve');
    const clerk = await world.clerk(OPTIONS);
    world.cluster.fate = () => 'serve';
    await world.run(Promise.allSettled([goOn(clerk)]));
    expect(await world.run(clerk.get('paid'))).toBe(paid);
  });

  test.each<[string, (clerk: Clerk) => Promise<unknown>]>([
    ['update', (clerk) => clerk.update('k', () => '')],
    ['once', (clerk) => once(clerk, 'o', ({ tx }) => tx.put('k', ''))],
    ['batch', (clerk) => batch(clerk, 'b', [1], (_, tx) => tx.put('k', ''))],
    ['add', (clerk) => queue(clerk, 'q').add('')],
    ['a worker', (clerk) => queue(clerk, 'q').work(() => {})],
    ['withLock', (clerk) => withLock(clerk, 'lock', () => clerk.put('k', ''))],
    ['whileLeader', (clerk) => whileLeader(clerk, 'lock', () => clerk.put('k', ''))],
  ])('gets the refusal from %s too, and keeps no lock', async (_, write) => {
    const world = await afterFirstRun();
    const clerk = await world.clerk(OPTIONS);
    expect(clerk.session?.lastSeq).toBe(0);
    expect(await world.run(write(clerk).catch(String))).toContain('has expired before');
    expect((await world.run(clerk.range({ prefix: 'lock/' }))).count).toBe(0);
  });

  test('may begin anew with refuseExpiredSession: false', async () => {
    const world = await afterFirstRun();
    const clerk = await world.clerk({ ...OPTIONS, refuseExpiredSession: false });
    await world.run(goOn(clerk));
    expect(await world.run(clerk.get('paid'))).toBe('ababcd');
  });

  test('differs from a weekly job, which only logs its session', async () => {
    const world = await afterFirstRun();
    const clerk = await world.clerk(OPTIONS);
    const { session } = clerk;
    const lines = [inspect(session), JSON.stringify(session), inspect({ ...session })];
    const log = pino({}, { write: (line) => lines.push(line) });
    log.info(session);
    log.info({ session });
    lines.push(inspect(structuredClone(session)));
    expect(lines.filter((line) => /lastSeq"?: ?0/.test(line))).toHaveLength(6);
    expect([session?.name, session?.resumed, clerk.session === session]).toEqual([
      's',
      false,
      true,
    ]);
    await world.run(pay(clerk, 'ab'));
    expect(await world.run(clerk.get('paid'))).toBe('abab');
    expect((await world.refusal(goOn(clerk))).code).toBe('SESSION_LOST_UNKNOWN');
  });
});
