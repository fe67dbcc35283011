import { defineConfig } from 'vitest/config';
import { FULL } from '../../src/io/testing/variables.ts';
import { SEEDED } from '../seeded.ts';

/** `npm run test:etcd` needs `etcd`, `etcdctl` and `go` in the PATH, so `npm test` omits it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src once: some tests start the compiled command.
    globalSetup: ['test/global-setup.ts'],
    include: [
      'test/etcd/{auth,bbolt,differential,etcdctl,gateway,go,jwt,kube,logins,membership,queues}.ts',
      'test/etcd/{clerk,clerk-cluster,job-queue}.ts',
    ],
    // At full scale, `etcdctl check perf` measures speed.
    maxWorkers: FULL ? 1 : 2,
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 45_000 } },
  },
});
