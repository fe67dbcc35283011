import { describe, expect, test } from 'vitest';
import type { Arrival, Fate } from '../testing/fake-cluster.ts';
import { MachineWorld } from '../testing/machine-world.ts';
import { later } from '../testing/world.ts';

/* A refusal before the log leaves the seq unused. A refusal by the state machine is stored. */

/** A full member refuses new data before the log, and takes everything else. */
function full(arrival: Arrival): Fate {
  const command = arrival.type === 'command' ? arrival.command : null;
  const adds = command?.type === 'operation' && command.operation.type === 'append';
  return adds ? { code: 'NO_SPACE' } : 'serve';
}

describe('on a full member', () => {
  test.each([
    ['never ran', 'cut', 'NO_SPACE', 'a'],
    ['ran earlier', 'cutAfter', 'done', 'ab'],
  ] as const)('a write in doubt that %s blocks no deletion', async (_, fate, ending, value) => {
    const world = new MachineWorld();
    const clerk = await world.clerk();
    await world.run(clerk.append('k', 'a'));
    world.cluster.fate = () => {
      world.cluster.fate = full;
      return fate;
    };
    const write = clerk.append('k', 'b', { timeoutMs: 3_600_000 }).then(
      () => 'done',
      (error) => error.code,
    );
    await world.run(clerk.delete('other'));
    expect([await world.run(write), await world.run(clerk.get('k'))]).toEqual([ending, value]);
  });

  test.each([
    ['never ran', 'cut', 'skipped', 'a'],
    ['ran earlier', 'cutAfter', 'executed', 'ab'],
  ] as const)(
    'a write that %s is settled if its caller leaves just before the refusal',
    async (_title, firstFate, state, value) => {
      const world = new MachineWorld();
      const clerk = await world.clerk();
      await world.run(clerk.append('k', 'a'));
      const abort = new AbortController();
      world.cluster.fate = () => {
        world.cluster.fate = (arrival) => {
          abort.abort();
          return full(arrival);
        };
        return firstFate;
      };
      const write = later(clerk.append('k', 'b', { signal: abort.signal }));
      expect((await world.refusal(write)).code).toBe('CANCELLED_UNKNOWN');
      expect(await world.run(clerk.resolve(2))).toMatchObject({ state });
      expect(await world.run(clerk.get('k'))).toBe(value);
      expect(await world.run(clerk.delete('k'))).toMatchObject({ seq: 3, deleted: 1 });
    },
  );

  test('a repeated seq gets its stored answer', async () => {
    const world = new MachineWorld();
    const clerk = await world.clerk({ session: 'job' });
    const first = await world.run(clerk.append('k', 'a', { seq: 1 }));
    world.cluster.fate = full;
    expect(await world.run(clerk.append('k', 'a', { seq: 1 }))).toEqual(first);
  });
});

test('a grant beyond the limit of leases is refused at once, and the session goes on', async () => {
  const world = new MachineWorld(1, { leasesMax: 1 });
  const clerk = await world.clerk();
  const { id } = await world.run(clerk.leases.grant({ ttlMs: 60_000 }));
  const refusal = await world.refusal(clerk.leases.grant({ ttlMs: 60_000 }));
  expect([refusal.code, refusal.outcome]).toEqual(['LEASES_FULL', 'notApplied']);
  await world.run(clerk.leases.revoke(id));
  expect(await world.run(clerk.leases.grant({ ttlMs: 60_000 }))).toMatchObject({ ttlMs: 60_000 });
});

test.each([0, 100])(
  'resolve asks the cluster if a write in doubt and its skip were denied (%i ms later)',
  async (laterMs) => {
    const world = new MachineWorld();
    const clerk = await world.clerk();
    await world.run(clerk.append('k', 'a'));
    world.cluster.fate = () => {
      world.cluster.fate = ({ type }) =>
        type === 'command' ? { code: 'PERMISSION_DENIED' } : 'serve';
      return 'cutAfter';
    };
    expect((await world.refusal(clerk.append('k', 'b'))).outcome).toBe('unknown');
    if (laterMs > 0) await world.clock.advanceAsync(laterMs);
    expect(await world.run(clerk.resolve(2))).toMatchObject({ state: 'executed' });
  },
);
