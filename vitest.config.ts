import { defineConfig } from 'vitest/config';
import { SEEDED } from './test/seeded.ts';

/*
 * `npm test` runs the projects `computed`, `real` and `app`. The wide projects run when they, their
 * files or their folders are named, or if QUORATE_TEST_SCALE is set.
 */

/** These wait for no real clock or socket, so CI may run them at a low priority. */
const COMPUTED = [
  'src/{api,bbolt,checker,kv,lib,raft,sim,store,wal}/**/*.test.ts',
  'test/{crash,virtual}/*.test.ts',
];

/** `quorate/sim` hooks into the timers and promises of its process, which slows later tests. */
const APP = ['src/sim/app/*.test.ts', 'test/released/program.test.ts'];
const WIDE_APP = ['test/{sim/**/*,shop/*,recipes/queue-sim,recipes/*-virtual}.test.ts'];

/** Long simulations and searches. */
const WIDE_COMPUTED = [
  'test/{crash,founding}/*.test.ts',
  'test/virtual/{kv-b,kv-memory,kv-scripted,raft-c-persistence,raft-d-snapshots}.test.ts',
  'src/sim/{campaign,lost-*,members,planted,rejoin,shorten,simulate,watches}.test.ts',
  'src/sim/{access/access,page/page}.test.ts',
  'src/{api/fuzz,checker/oracle,grpc/fuzz,kv/access/quotas,kv/reopened,raft/testing/fuzz}.test.ts',
  'src/store/{durable-store,first-state,movable-store,oversized,packing,snapshot}.test.ts',
  'src/cli/commands/sim.test.ts',
  'src/wal/{compaction,damage}.test.ts',
];

/** Many real processes, or long waits. */
const WIDE = [
  'test/{access,conformance,examples,lab,members,recipes}/*.test.ts',
  'test/{divergence,expiry,login,quota,raised-limits,replica,replica-members,tls,tokens}.test.ts',
  'test/operating/{access,commands,prometheus}.test.ts',
  'test/etcd/etcd3.test.ts',
  'test/{in-an-application,loaded-modules,released/data,released/interface}.test.ts',
  'src/server/snapshots/{export,import}.test.ts',
  'src/server/calls/{backup-service,bounds,newer-clients}.test.ts',
  'src/server/{access/limits,dashboard/browsing,upkeep/small-quota}.test.ts',
  'src/{embed/start,etcd/reads,etcd3/exactly-once,store/image}.test.ts',
  'src/cli/{backup/backup,data/transfer,serve/kubeadm,serve/log-sink}.test.ts',
  'src/cli/{serve/heap-growth,commands/init}.test.ts',
  '{src,test}/**/*.system.test.ts',
];

/** Campaigns on real processes. CI gives each its own length, and runs it apart from the others. */
const WIDE_CAMPAIGNS = [
  'test/{disk-faults,operator}/*.test.ts',
  'test/{kill/lossy*,kill/power-cut,access/random,members/move,requests/fuzz}.test.ts',
];

/** These inspect the timers, handles or children of their process, so they cannot share it. */
const WIDE_ISOLATED = [
  'src/{sim/app/simulate,transport/transport.system}.test.ts',
  'test/access/canary.test.ts',
];

const isNamed = process.argv
  .slice(2)
  .some((word) => /^(\.\/|--project=)?(src|test|wide)\b/.test(word));
const isWide = Boolean(process.env['QUORATE_TEST_SCALE']) || isNamed;

/** A file belongs to the first project that includes it. */
const PROJECTS = [
  { name: 'wide-campaigns', include: WIDE_CAMPAIGNS, isolate: true },
  { name: 'wide-app', include: WIDE_APP, isolate: true },
  { name: 'wide-isolated', include: WIDE_ISOLATED, isolate: true },
  { name: 'wide', include: WIDE },
  { name: 'wide-computed', include: WIDE_COMPUTED },
  { name: 'app', include: APP },
  { name: 'computed', include: COMPUTED },
  { name: 'real', include: ['{src,test}/**/*.test.ts'] },
];

export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src once: whole-process tests start the compiled command.
    globalSetup: ['test/global-setup.ts'],
    setupFiles: ['test/equal-bytes.ts'],
    // Limits for hanging tests. They are far above the usual times, because machines differ much.
    testTimeout: 120_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 45_000 } },
    // Two cores: one file at a time per core; real processes of one file must not starve another.
    maxWorkers: 2,
    // Files share a process and its modules: starting anew would take half of their time.
    isolate: false,
    // Without it, every project of every run transforms all sources again.
    experimental: { fsModuleCache: true },
    projects: PROJECTS.map((project, at) => ({
      extends: true as const,
      test: { ...project, exclude: PROJECTS.slice(0, at).flatMap(({ include }) => include) },
    })).filter(({ test }) => isWide || !test.name.startsWith('wide')),
  },
});
