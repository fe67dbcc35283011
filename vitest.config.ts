import { configDefaults, defineConfig } from 'vitest/config';
import { SEEDED } from './test/seeded.ts';

const DATA = 'src/{kv,kv/access,wal,store,checker}/*.test.ts';
const LONG = ['src/sim/{,app/,world/,oracles/}*.test.ts', 'test/**/*.test.ts'] as const;

/**
 * Many real processes, or long simulations. `npm test` leaves them out to stay short. They run
 * when their file or folder is named, in CI, and with `npm run test:all`.
 */
const WIDE = [
  'test/{access,conformance,crash,disk-faults,examples,lab,members,operator,recipes,sim}/*.test.ts',
  'test/{divergence,expiry,login,quota,raised-limits,replica,replica-members,tls,tokens}.test.ts',
  'test/operating/{access,commands}.test.ts',
  'test/kill/{lossy*,power-cut}.test.ts',
  'test/etcd/etcd3.test.ts',
  'test/virtual/{kv-b,kv-memory,kv-scripted,raft-c-persistence,raft-d-snapshots}.test.ts',
  'src/sim/{campaign,members,planted,rejoin,shorten,simulate,watches,access/access,page/page}.test.ts',
  'src/{checker/oracle,grpc/fuzz,server/snapshots/export,store/packing,wal/compaction}.test.ts',
  'src/{api/fuzz,kv/access/quotas,kv/reopened,raft/testing/fuzz,server/snapshots/import,wal/damage}.test.ts',
  'src/store/{durable-store,first-state,image,snapshot}.test.ts',
  'src/cli/{serve/heap-growth,commands/init,commands/sim}.test.ts',
  'src/**/*.system.test.ts',
] as const;

const isNamed = process.argv.slice(2).some((word) => /^(\.\/)?(src|test)\b/.test(word));
const isWide = process.env['QUORATE_TEST_SCALE'] !== undefined || isNamed;

export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src once: whole-process tests start the compiled command.
    globalSetup: ['test/global-setup.ts'],
    // Limits for hanging tests. They are far above the usual times, because machines differ much.
    testTimeout: 120_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 10_000 } },
    // Two cores: one file at a time per core; real processes of one file must not starve another.
    maxWorkers: 2,
    // Without it, every project of every run transforms all sources again.
    experimental: { fsModuleCache: true },
    projects: [
      {
        extends: true,
        // Files share a process and its modules: starting anew would take half of their time.
        test: {
          name: 'unit',
          include: ['src/**/*.test.ts'],
          exclude: [DATA, ...LONG, ...WIDE],
          isolate: false,
        },
      },
      {
        extends: true,
        test: { name: 'data', include: [DATA], exclude: [...WIDE], isolate: false },
      },
      {
        extends: true,
        // These compute for long, which is slower in a process with the remains of others.
        test: {
          name: 'long',
          include: [...LONG],
          exclude: [...configDefaults.exclude, ...WIDE],
        },
      },
      { extends: true, test: { name: 'wide', include: isWide ? [...WIDE] : [] } },
    ],
  },
});
