/**
 * Measures a login with a password beside etcd. Needs etcd (Debian: etcd-server) and Linux.
 *
 *   npm run bench -- login
 *   npm run bench -- login --rounds 4 --logins 10
 *
 * Three members of each system run at the same time, with the default bcrypt cost of 10. Their
 * leaders get logins in alternating rounds, one at a time. Each round gives two ratios to etcd:
 * the median time of a login, and the CPU time of all members per login.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { processorUs } from './builds.js';
import { isInstalled, leaderOf, post, startEtcd, startQuorate } from './clusters.js';
import { median } from './measure.js';
import { UsageError } from './usage.js';

/** The highest median ratio to etcd that counts as about the same cost. */
const GOAL = 1.2;
const WARM_UP_LOGINS = 10;
const ROOT = { name: 'root', password: 'a password of ordinary length' };
const FIGURES = { latencyMs: 'time of a login', processorMs: 'CPU time per login' };

/** Resolves with an exit code: 0 if the goal was met, 2 when something is missing. */
export async function benchLogin(argv) {
  const { values } = parseArgs({
    args: argv,
    options: {
      rounds: { type: 'string', default: '10' },
      logins: { type: 'string', default: '20' },
    },
  });
  const [rounds, logins] = [Number(values.rounds), Number(values.logins)];
  if (![rounds, logins].every((count) => Number.isInteger(count) && count > 0)) {
    throw new UsageError('--rounds and --logins take a positive integer');
  }
  if (!isInstalled('etcd')) {
    console.error('bench login needs etcd in the PATH (Debian: apt-get install etcd-server)');
    return 2;
  }
  const dist = fileURLToPath(new URL('../dist', import.meta.url));
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-login-'));
  const clusters = [];
  try {
    for (const start of [startQuorate, startEtcd]) {
      clusters.push({ ...(await start(directory, dist)), rounds: [] });
    }
    for (const cluster of clusters) {
      cluster.leader = await leaderOf(cluster);
      await enable(cluster.leader);
      await measure(cluster, WARM_UP_LOGINS);
    }
    for (let round = 0; round < rounds; round++) {
      for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) {
        cluster.rounds.push(await measure(cluster, logins));
      }
    }
    const isMet = Object.keys(FIGURES)
      .map((figure) => compare(figure, clusters))
      .every((ratio) => ratio <= GOAL);
    console.log(`goal ${GOAL}: ${isMet ? 'met' : 'missed'}`);
    return isMet ? 0 : 1;
  } finally {
    for (const { close } of clusters) await close();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function enable(url) {
  await post(url, 'auth/user/add', { body: ROOT });
  await post(url, 'auth/role/add', { body: { name: 'root' } });
  await post(url, 'auth/user/grant', { body: { user: 'root', role: 'root' } });
  await post(url, 'auth/enable', {});
}

/** @returns {Promise<{ latencyMs: number, processorMs: number }>} */
async function measure(cluster, logins) {
  const before = processorUs(cluster);
  const samples = [];
  for (let login = 0; login < logins; login++) {
    const startMs = performance.now();
    await post(cluster.leader, 'auth/authenticate', { body: ROOT });
    samples.push(performance.now() - startMs);
  }
  const after = processorUs(cluster);
  const usedUs = after.user + after.system - before.user - before.system;
  return { latencyMs: median(samples), processorMs: usedUs / 1_000 / logins };
}

/** Prints one figure of both systems. Returns the median of the rounds' ratios. */
function compare(figure, clusters) {
  const [ours, theirs] = clusters.map(({ rounds }) => rounds.map((round) => round[figure]));
  const ratios = ours.map((value, round) => value / theirs[round]);
  const spread = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const both = `Quorate ${median(ours).toFixed(1)} ms   etcd ${median(theirs).toFixed(1)} ms`;
  const ratio = median(ratios);
  console.log(`${FIGURES[figure].padEnd(20)}${both}   ratio ${ratio.toFixed(2)} (${spread})`);
  return ratio;
}
