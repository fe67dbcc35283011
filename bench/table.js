/**
 * Measures every speed goal on three members, beside three members of the etcd in the PATH.
 *
 *   --only ROW,ROW   low-rate, kubernetes, appends, puts, clerk, gets, failover, idle, memory
 *   --rounds N       default 3
 *   --kills N        leaders to kill in all rounds together, default 100; etcd loses one a round
 *   --dist PATH      another build
 *   --short          a smoke run; it leaves out etcd and Kubernetes unless --only is given
 *
 * One system runs at a time, and their order alternates. Each round starts new clusters. A cold
 * cluster has just started. A warm one has served a burst of 100,000 puts (etcd: 10,000).
 * The exit code is 1 if a goal was missed in any round, except with --short.
 *
 * KUBE_APISERVER: the Kubernetes API server (default: kube-apiserver in the PATH).
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { execFileSync } from 'node:child_process';
import { availableParallelism, cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { isInstalled } from './clusters.js';
import { median, p99 } from './measure.js';
import { KUBE_APISERVER } from './table/kubernetes.js';
import { HAS_SCHEDSTAT, HAS_STATUS, stolenMs, syncLatenciesMs } from './table/machine.js';
import { printReport } from './table/report.js';
import { measureRound } from './table/round.js';
import { ROWS } from './table/rows.js';
import { countOf, distOf, UsageError } from './usage.js';

/** @param {string[]} argv @returns {Promise<number>} the exit code */
export async function benchTable(argv) {
  const { rows, rounds, kills, dist, short, wantsEtcd } = optionsOf(argv);
  console.log(`${availableParallelism()} cores (${cpus()[0]?.model}), Node ${process.version}`);
  const hasEtcd = wantsEtcd && isInstalled('etcd');
  const reason = wantsEtcd ? 'etcd is not in the PATH' : 'this is a smoke run';
  console.log(hasEtcd ? versionOf('etcd') : `Quorate runs alone, because ${reason}`);
  skipImpossible(rows);
  if (rows.size === 0) return 0;
  if (rows.has('kubernetes')) console.log(versionOf(KUBE_APISERVER));
  const syncs = syncLatenciesMs();
  const [medianMs, p99Ms] = [median(syncs), p99(syncs)].map((ms) => ms.toFixed(3));
  console.log(`disk: write + fdatasync of 4 KiB, median ${medianMs} ms, p99 ${p99Ms} ms`);

  const stores = hasEtcd ? ['quorate', 'etcd'] : ['quorate'];
  const results = [];
  for (let round = 0; round < rounds; round++) {
    const result = { quorate: {}, etcd: {} };
    const share = Math.ceil((kills - round) / rounds);
    const killsOf = { quorate: share, etcd: short ? 0 : Math.min(share, 1) };
    for (const store of round % 2 === 0 ? stores : stores.toReversed()) {
      const [startMs, stolenBeforeMs] = [performance.now(), stolenMs()];
      result[store] = await measureRound({ store, dist, rows, short, kills: killsOf[store] });
      const elapsedMs = performance.now() - startMs;
      const stolen = Math.round((100 * (stolenMs() - stolenBeforeMs)) / elapsedMs);
      const noise = stolen > 0 ? `; the hypervisor withheld ${stolen} % of the CPU time` : '';
      const seconds = Math.round(elapsedMs / 1_000);
      console.error(`round ${round + 1} of ${rounds}: ${store} took ${seconds} s${noise}`);
    }
    results.push(result);
  }
  const isMet = printReport(rows, results);
  if (short) console.log('Do not quote this smoke run: it is brief, with 100 calls outstanding.');
  return isMet || short ? 0 : 1;
}

/** @param {string[]} argv */
function optionsOf(argv) {
  const text = { type: 'string' };
  const { values } = parseArgs({
    args: argv,
    options: { only: text, rounds: text, kills: text, dist: text, short: { type: 'boolean' } },
  });
  const { only, short = false } = values;
  const all = Object.keys(ROWS);
  const names = only?.split(',') ?? all.filter((name) => !short || name !== 'kubernetes');
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined) {
    throw new UsageError(`there is no row '${unknown}': --only takes ${all.join(', ')}`);
  }
  return {
    // The clerk's goal is relative to the puts.
    rows: new Set(names.includes('clerk') ? [...names, 'puts'] : names),
    rounds: countOf('--rounds', values.rounds ?? (short ? '1' : '3')),
    kills: countOf('--kills', values.kills ?? (short ? '1' : '100')),
    dist: distOf(values.dist),
    short,
    wantsEtcd: !short || only !== undefined,
  };
}

/** Removes the rows that this machine cannot measure, and says why. @param {Set<string>} rows */
function skipImpossible(rows) {
  const skip = (row, reason) => {
    if (rows.delete(row)) console.log(`skipping the row ${row}: ${reason}`);
  };
  if (!HAS_SCHEDSTAT) skip('idle', 'this system has no /proc/PID/task/*/schedstat');
  if (!HAS_STATUS) skip('memory', 'this system has no /proc/PID/status with RssAnon');
  if (rows.has('kubernetes') && !isInstalled(KUBE_APISERVER)) {
    skip('kubernetes', `cannot run ${KUBE_APISERVER}; set KUBE_APISERVER to the program's path`);
  }
}

/** @param {string} program */
function versionOf(program) {
  return execFileSync(program, ['--version'], { encoding: 'utf8' }).split('\n')[0];
}
