import { defineConfig } from 'vitest/config';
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
      'test/etcd/{clerk,clerk-cluster}.ts',
    ],
    // Files run one at a time, because `etcdctl check perf` measures speed.
    fileParallelism: false,
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
