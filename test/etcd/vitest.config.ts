import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

function group(name: string, groupOrder: number, include: string[]) {
  const limits = { maxWorkers: 2, testTimeout: 120_000, hookTimeout: 120_000 };
  return { resolve: SEEDED, test: { name, include, sequence: { groupOrder }, ...limits } };
}

/** `npm run test:etcd` needs `etcd`, `etcdctl` and `go` in the PATH, so `npm test` omits it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src once: some tests start the compiled command.
    globalSetup: ['test/global-setup.ts'],
    projects: [
      group('together', 1, [
        'test/etcd/{auth,bbolt,differential,gateway,go,jwt,kube,logins,membership,queues}.ts',
        'test/etcd/{clerk,clerk-cluster,job-queue}.ts',
      ]),
      // `etcdctl check perf` measures speed.
      group('alone', 2, ['test/etcd/etcdctl.ts']),
    ],
  },
});
