import { afterAll, beforeAll } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { queueSuite } from '../recipes/queue-suite.ts';
import { RealEtcd } from './real-etcd.ts';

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

queueSuite(() => clerk.within(`test-${++count}/`));
