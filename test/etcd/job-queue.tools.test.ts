import { afterAll, beforeAll, expect, test } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { requireTools } from '../../src/io/testing/tools.ts';
import { queue } from '../../src/recipes/index.ts';
import { installProgram, TEST_MS } from '../examples/application.ts';
import { followingSuite } from '../recipes/following/suite.ts';
import { optionsSuite } from '../recipes/options-suite.ts';
import { controlSuite } from '../recipes/queue-control-suite.ts';
import { faultWorkers, ROUNDS } from '../recipes/queue-faults.ts';
import { queueSuite } from '../recipes/queue-suite.ts';
import { stepsSuite } from '../recipes/steps-suite.ts';
import { RealEtcd } from './real-etcd.ts';

requireTools('etcd', 'etcdctl');

let etcd: RealEtcd;
let clerk: Clerk;
let count = 0;

beforeAll(async () => {
  etcd = await RealEtcd.start(null, { logger: 'zap' });
  clerk = await Clerk.connect({ endpoints: etcd.address, store: 'etcd', requestTimeoutMs: 60_000 });
});

afterAll(async () => {
  await clerk.close();
  await etcd.stop();
});

for (const suite of [queueSuite, controlSuite, stepsSuite, optionsSuite, followingSuite])
  suite(() => clerk.within(`test-${++count}/`));

test('a given id stays for a day, until the ids of its queue seem to fill 128 MiB', async () => {
  const own = clerk.within('kept/');
  const jobs = queue(own, 'q');
  const hoursOf = async (id: string): Promise<number> => {
    const stop = new AbortController();
    await jobs.add(1, { id });
    await jobs.work(() => stop.abort(), { signal: stop.signal });
    const lease = (await own.getEntry(`queue/q/id/${id}`))?.lease ?? 0n;
    return Math.floor(Number((await own.leases.timeToLive(lease))?.remainingMs) / 3_500_000);
  };
  const done = (id: string, bytes: number) => {
    const status = { v: 1, state: 'done', attempts: 1, result: 'x'.repeat(bytes) };
    return { put: `queue/q/id/${id}`, value: JSON.stringify(status) };
  };
  expect(await hoursOf('with room')).toBeGreaterThanOrEqual(24);
  // The estimate takes the size of the first results for all.
  for (let at = 0; at < 16; at++) await own.txn({ success: [done(`a${at}`, 200_000)] });
  for (let page = 0; page < 7; page++)
    await own.txn({ success: Array.from({ length: 100 }, (_, at) => done(`b${page}-${at}`, 0)) });
  expect(await hoursOf('without room')).toBe(0);
});

test('jobs commit once and in order under kill -9 and SIGSTOP', {
  timeout: ROUNDS * TEST_MS,
}, async () => {
  const { runAt } = await installProgram('test/recipes/queue-worker.js');
  await faultWorkers(clerk, () => runAt([etcd.address], 'etcd'));
});
