import { expect, test } from 'vitest';
import { sleep } from '../../io/index.ts';
import { slow, some } from '../../io/testing/tiers.ts';
import { collectFirstWarnings } from '../../io/testing/warnings.ts';
import { once, semaphore, withLock } from '../../recipes/index.ts';
import type { Clerk } from '../index.ts';
import { MachineWorld } from '../testing/machine-world.ts';

const MINUTE_MS = 60_000;
/** A long lease saves keep-alives. */
const LONG = { leaseTtlMs: 60 * MINUTE_MS };
const warnings = collectFirstWarnings();

type Work = () => Promise<unknown>;
type Hold = (clerk: Clerk, name: string, work: Work, signal: AbortSignal) => Promise<unknown>;

const HOLDS = {
  withLock: (clerk, name, work, signal) => withLock(clerk, name, work, { ...LONG, signal }),
  semaphore: (clerk, name, work, signal) =>
    semaphore(clerk, name, work, { ...LONG, signal, permits: 2 }),
  once: (clerk, name, work, signal) => once(clerk, name, work, { ...LONG, signal }),
  async lock(clerk, name, work, signal) {
    await using _lock = await clerk.lock(name, { ...LONG, signal });
    await work();
  },
} satisfies Record<string, Hold>;
type Kind = keyof typeof HOLDS;

async function scene() {
  const [world, stop] = [new MachineWorld(), new AbortController()];
  const clerk = await world.clerk();
  const hold = (kind: Kind, name: string, work: Work) =>
    HOLDS[kind](clerk, name, work, stop.signal);
  const wait = (minutes: number) => sleep(world.clock, minutes * MINUTE_MS);
  /** Stops all callers after that time. */
  const run = (minutes: number, ...calls: Promise<unknown>[]) =>
    world.runThoroughly(Promise.allSettled([...calls, wait(minutes).then(() => stop.abort())]));
  return { world, clerk, hold, wait, run };
}

some.each<Kind>(['withLock', 'semaphore', 'once', 'lock'])(
  'callers of %s that wait their turn for minutes get no warning',
  async (kind) => {
    const { world, hold, wait } = await scene();
    const calls = [];
    for (const _ of [1, 2, 3]) {
      calls.push(hold(kind, 'a', () => wait(1.2)));
      await world.runThoroughly(wait(0.01));
    }
    await world.runThoroughly(Promise.all(calls));
    expect(warnings()).toEqual([]);
  },
);

slow('so does a holder that waits for another lock, whose holder works for long', async () => {
  const { world, hold, wait } = await scene();
  const outer = () => hold('withLock', 'a', () => hold('withLock', 'b', () => wait(0)));
  await world.runThoroughly(Promise.all([hold('withLock', 'b', () => wait(20)), outer(), outer()]));
  expect(warnings()).toEqual([]);
});

some.each<[Kind, Kind]>([
  ['withLock', 'withLock'],
  ['withLock', 'lock'],
  ['once', 'once'],
])('work of %s that asks %s for its own name gets a warning', async (outer, inner) => {
  const { hold, wait, run } = await scene();
  await run(
    1.1,
    hold(outer, 'a', () => hold(inner, 'a', () => wait(0))),
  );
  expect(warnings()).toEqual([expect.stringContaining('"a": has waited 60 s inside the work')]);
});

slow.each([
  ['withLock', 'ab', 'ba'],
  ['semaphore', 'aa', 'aa'],
] as const)('holders of %s that wait for each other get a warning', async (kind, ...orders) => {
  const { hold, wait, run } = await scene();
  const nested = ([outer = '', inner = '']: string) =>
    hold(kind, outer, () => wait(0.1).then(() => hold(kind, inner, () => wait(0))));
  await run(1.3, ...orders.map(nested));
  expect(warnings().join()).toContain('inside the work of a holder');
});

slow('a wait for a result of clerk.lock is reported after 15 minutes', async () => {
  const { world, hold, wait, run } = await scene();
  const call = hold('lock', 'a', () => hold('lock', 'a', () => wait(0)));
  await world.runThoroughly(wait(14));
  expect(warnings()).toEqual([]);
  await run(2, call);
  expect(warnings()).toEqual([expect.stringContaining('"a": has waited 15 minutes')]);
});

test.each<[string, (clerk: Clerk) => Promise<unknown>]>([
  ['withLock', (clerk) => withLock(clerk, 'cart', () => {})],
  ['elect', (clerk) => clerk.elect('cart', 'ann')],
  ['tryLock', (clerk) => clerk.tryLock('cart')],
])('%s names an expiring key below its name, and goes on', async (_, call) => {
  const { world, clerk } = await scene();
  await world.runThoroughly(clerk.put('cart/1', 'tea', { ttlMs: 2_000 }));
  const lapse = sleep(world.clock, 3_000).then(() => clerk.delete('cart/1'));
  await world.runThoroughly(Promise.all([call(clerk), lapse]));
  expect(warnings()).toEqual([expect.stringMatching(/"cart\/1" is no lock.*"locks\/cart"/)]);
});

test("the keys of etcd's clients and of an inner name are contenders", async () => {
  const { world, clerk } = await scene();
  const { id: lease } = await world.runThoroughly(
    clerk.leases.grant({ id: 0xabcn, ttlMs: 60_000 }),
  );
  for (const key of ['abc', '0000000000000ABC', '2748', 'inner/abc'])
    await world.runThoroughly(clerk.put(`a/${key}`, '', { lease }));
  expect([await world.runThoroughly(clerk.tryLock('a')), warnings()]).toEqual([null, []]);
});

test.each([
  ['revoke', 0],
  ['release', 1],
] as const)("a holder's note on its lease warns only if it outlasts a %s", async (end, count) => {
  const { world, clerk, hold, wait, run } = await scene();
  const lease = await world.runThoroughly(clerk.lease({ ttlMs: MINUTE_MS }));
  const lock = await world.runThoroughly(clerk.lock('a', { lease }));
  await world.runThoroughly(clerk.put('a/owner', 'ann', { lease: lease.id }));
  const ended = wait(0.1).then<unknown>(() => (end === 'revoke' ? lease.revoke() : lock.release()));
  const waiter = hold('lock', 'a', () => wait(0));
  await run(0.2, waiter, ended);
  expect(warnings()).toHaveLength(count);
});

test('an earlier key on the lease of the waiter warns', async () => {
  const { world, clerk, wait, run } = await scene();
  const lease = await world.runThoroughly(clerk.lease({ ttlMs: MINUTE_MS }));
  await world.runThoroughly(clerk.put('a/host', 'ann', { lease: lease.id }));
  const removed = wait(0.1).then(() => clerk.delete('a/host'));
  await run(0.2, clerk.lock('a', { lease }), removed);
  expect(warnings()).toEqual([expect.stringContaining('"a/host" is no lock')]);
});
