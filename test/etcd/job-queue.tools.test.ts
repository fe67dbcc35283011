import { afterAll, beforeAll, test } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { requireTools } from '../../src/io/testing/tools.ts';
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

test('jobs commit once and in order under kill -9 and SIGSTOP', {
  timeout: ROUNDS * TEST_MS,
}, async () => {
  const { runAt } = await installProgram('test/recipes/queue-worker.js');
  await faultWorkers(clerk, () => runAt([etcd.address], 'etcd'));
});
