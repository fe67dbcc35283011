import { availableParallelism, cpus } from 'node:os';
import { installedStores, versionOf } from './harness/clusters.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { median, percentile } from './harness/loops.js';
import { HAS_SCHEDSTAT, HAS_STATUS, syncLatenciesMs } from './harness/machine.js';
import { build, count, define, settings, someOf } from './harness/options.js';
import { KUBE_APISERVER } from './table/kubernetes.js';
import { measureRound } from './table/round.js';
import { ROWS, ROWS_OF_BEFORE } from './table/rows.js';

export const benchmark = define({
  title: 'every speed goal on three members, beside etcd',
  method: `
One system runs at a time, and their order alternates. Each round starts new clusters. A cold
cluster has just started. A warm one has served a burst of 100,000 puts (etcd: 10,000).
A smoke run leaves out etcd and Kubernetes, unless --only is given.
KUBE_APISERVER: the Kubernetes API server (default: kube-apiserver in the PATH).`,
  options: {
    only: someOf(Object.keys(ROWS)),
    rounds: count('rounds', { full: 5, short: 1 }),
    kills: count('leaders to kill in all rounds; etcd loses one a round', { full: 50, short: 1 }),
    before: build('an earlier build, to compare with'),
  },
  async run({ only, rounds, kills, before }) {
    console.log(`${availableParallelism()} cores (${cpus()[0]?.model}), Node ${process.version}`);
    const isAlone = settings.short && only === null;
    const stores = isAlone ? /** @type {const} */ (['quorate']) : installedStores();
    const rows = new Set(only ?? Object.keys(ROWS));
    if (isAlone) rows.delete('kubernetes');
    // The clerk's goal is relative to the puts.
    if (rows.has('clerk')) rows.add('puts');
    skipImpossible(rows);
    const syncsMs = syncLatenciesMs();
    print('write and sync of 4 KiB, p50, ms', median(syncsMs));
    print('write and sync of 4 KiB, p99, ms', percentile(syncsMs, 99));

    const rowsOfBefore = new Set(ROWS_OF_BEFORE.filter((row) => before !== '' && rows.has(row)));
    const sides = rowsOfBefore.size > 0 ? /** @type {const} */ ([...stores, 'before']) : stores;
    const figures = await alternate({ rounds, sides }, (store, round) => {
      if (store === 'before') {
        return measureRound({ store: 'quorate', dist: before, rows: rowsOfBefore, kills: 0 });
      }
      const { dist } = settings;
      const share = Math.ceil((kills - round + 1) / rounds);
      return measureRound({
        store,
        dist,
        rows,
        kills: store === 'etcd' ? Math.min(share, 1) : share,
      });
    });
    printColumns('Quorate', 'etcd');
    for (const [name, { title, lines, inEveryRound = false }] of Object.entries(ROWS)) {
      if (!rows.has(name)) continue;
      console.log(`${name}: ${title}`);
      for (const [figure, label, goal] of lines) {
        const values = figures('quorate', figure);
        if (values.length === 0) continue;
        print(label, values, { baseline: figures('etcd', figure), goal, inEveryRound });
        if (!rowsOfBefore.has(name)) continue;
        print('  beside the earlier build, not etcd', values, {
          baseline: figures('before', figure),
        });
      }
      if (name !== 'failover') continue;
      const pausesMs = figures('quorate', 'pausesMs');
      print(`p99 of all ${pausesMs.length} kills`, percentile(pausesMs, 99));
      print('longest', percentile(pausesMs, 100));
    }
  },
});

/** Removes the rows that this machine cannot measure, and says why. @param {Set<string>} rows */
function skipImpossible(rows) {
  /** @param {string} row @param {string} reason */
  const skip = (row, reason) => {
    if (rows.delete(row)) console.log(`skipping the row ${row}: ${reason}`);
  };
  if (!HAS_SCHEDSTAT) skip('idle', 'this system has no /proc/PID/task/*/schedstat');
  if (!HAS_STATUS) skip('memory', 'this system has no /proc/PID/status with RssAnon');
  if (!HAS_STATUS) skip('command', "this system lacks Linux's /proc");
  if (!rows.has('kubernetes')) return;
  const version = versionOf(KUBE_APISERVER);
  if (version !== null) console.log(version);
  else skip('kubernetes', `cannot run ${KUBE_APISERVER}; set KUBE_APISERVER to the program's path`);
}
