import { expect, test } from 'vitest';
import { MachineWorld } from './testing/machine-world.ts';

test("a namespace covers a transaction's second branch and a lease's keys", async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  const inner = clerk.within('in/');
  const { id: lease } = await world.run(clerk.leases.grant({ ttlMs: 60_000 }));
  await world.run(clerk.put('outside', '', { lease }));
  const compares = [{ key: 'outside', is: 'greater', version: 0 } as const];
  await world.run(inner.txn({ compares, failure: [{ put: 'k', value: 'own', lease }] }));
  expect(await world.run(clerk.get('in/k'))).toBe('own');
  const times = await world.run(inner.leases.timeToLive(lease, { keys: true }));
  expect(times).toMatchObject({ keys: ['k'] });
});
