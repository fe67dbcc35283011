import { setTimeout as sleep } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { Clerk, type ClerkOptions } from '../../src/client/index.ts';
import { CLERK_LIMITS } from '../../src/client/limits.ts';
import { Relay } from '../../src/io/testing/relay.ts';
import { requireTools } from '../../src/io/testing/tools.ts';
import { sized } from '../../src/io/testing/variables.ts';
import { batchesAround, checkBatch, checkExpiredName } from '../batch/batches.ts';
import { checkPlan, plans, type Site } from '../batch/generated.ts';
import { checkMigration, migrations } from '../batch/migrations.ts';
import { RealEtcd } from './real-etcd.ts';

requireTools('etcd');

test('on etcd, a batch stores each item once and in order, whatever ends its runs', async () => {
  const etcd = await RealEtcd.start(null, { logger: 'zap' });
  onTestFinished(() => etcd.stop());
  const relay = await Relay.start(etcd.address);
  onTestFinished(() => relay.close());
  const common = { endpoints: relay.address, store: 'etcd', requestTimeoutMs: 60_000 } as const;
  const site: Site = {
    connect: (options) => Clerk.connect({ ...common, discover: false, ...options }),
    sleep: (ms) => sleep(ms),
    outage: () => relay.cutDuring(() => sleep(1_200)),
    // The lease of a session ends after 3 s.
    pause: () => sleep(3_600),
  };
  let count = 0;
  const property = fc.asyncProperty(plans(60), (plan) => checkPlan(site, `${count++}/`, plan));
  await fc.assert(property, { numRuns: sized({ quick: 4, wide: 10, full: 40 }) });
});

test('on etcd, a migration changes each key once', async () => {
  const etcd = await RealEtcd.start(null, { logger: 'zap' });
  onTestFinished(() => etcd.stop());
  const options = { endpoints: etcd.urls.client, store: 'etcd', requestTimeoutMs: 60_000 } as const;
  let count = 0;
  const property = fc.asyncProperty(migrations(300), (plan) => {
    const prefix = `${count++}/`;
    return checkMigration(async () => (await Clerk.connect(options)).within(prefix), plan);
  });
  await fc.assert(property, { numRuns: sized({ quick: 4, wide: 10, full: 40 }) });
});

test('on etcd, the numbered loop survives kills, and refuses an expired name', async () => {
  const etcd = await RealEtcd.start(null, { logger: 'zap' });
  onTestFinished(() => etcd.stop());
  const common = { endpoints: etcd.urls.client, store: 'etcd', requestTimeoutMs: 60_000 } as const;
  const connect = (options: Partial<ClerkOptions>) => Clerk.connect({ ...common, ...options });
  let count = 0;
  const check = (limits: number[], numRuns: number) =>
    fc.assert(
      fc.asyncProperty(batchesAround(limits), (batch) => checkBatch(connect, `${count++}/`, batch)),
      { numRuns },
    );
  await check([2, 64], sized({ quick: 5, wide: 20 }));
  await check([sized({ quick: 128, full: CLERK_LIMITS.explicitSeqKept + 3 })], 1);
  const strict = { session: 'locking', strictSeq: true, refuseExpiredSession: true };
  await using locking = await connect(strict);
  await (await locking.lock('lock')).release();
  const refusal = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('another clerk') };
  for (const seq of [1, 2, 3])
    await expect(locking.put('k', '', { seq })).rejects.toMatchObject(refusal);
  await expect(connect(strict)).rejects.toMatchObject(refusal);
  await using other = await connect({});
  await checkExpiredName(connect, async (sessionId) => {
    const lookUp = () => other.resolve(1, { sessionId }).then(String, String);
    await expect.poll(lookUp).toContain('is over');
  });
});
