import { installedStores } from './harness/clusters.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { median } from './harness/loops.js';
import { build, count, define, flag, settings, sized, text } from './harness/options.js';
import { measure } from './workloads/measure.js';
import { openSide } from './workloads/side.js';

/**
 * The rows of `workloads/rows.go`. Those of a group share a cluster. `?` marks one that only reads.
 */
const GROUPS = {
  single: `put-1000-clients put-1000-conns put-10-clients put-1-client get-1000-clients?
    get-serializable? get-1-client? connect?`,
  mixed: `ycsb-a ycsb-b ycsb-c? ycsb-d ycsb-f ycsb-e heat-256-writes heat-256-reads
    heat-16k-reads`,
  values: 'put-4k put-100k put-1m get-100k? get-1m?',
  lists: `range-100? range-1000? range-10000? range-10000-busy? keys-10000? count-10000?
    pods-paged? pods-paged-busy pods-update`,
  waiting: `mutex-free mutex-contended stm-1000-keys stm-8-keys fan-out-10-conns?
    fan-out-500-conns? put-5000-watched watch-resume lease-life keep-alive-10000 keep-alive-300`,
  upkeep: 'put-burst compact-burst load compact-overwritten delete-prefix compact-deleted restart',
  tls: 'tls-put tls-get? tls-connect-login?',
};

/** For the CPU time beside etcd. @type {Record<string, import('./harness/figures.js').Goal>} */
const GOALS = {
  'range-1000': '≤ 2.5 ×',
  'range-10000': '≤ 2.5 ×',
  'keys-10000': '≤ 1.2 ×',
  'pods-paged': '≤ 1.4 ×',
  'keep-alive-300': '≤ 1.6 ×',
  'watch-resume': '≤ 3 ×',
};

/**
 * @typedef {import('./workloads/side.js').Build} Build
 * @typedef {{ name: string, writes: boolean }} Row
 * @typedef {'cpuUs' | 'p50' | 'p99' | 'putP99'} Figure
 * @typedef {(row: string, side: Build, figure: Figure) => number[]} Figures
 */

/** Only some rows have a second client that puts. @type {[Figure, string][]} */
const LATENCIES = [
  ['p50', 'p50'],
  ['p99', 'p99'],
  ['putP99', 'p99 of puts beside it'],
];

export const benchmark = define({
  title: "other people's workloads, under etcd's Go client",
  method: `
Three members of each store serve shapes from YCSB, Kubernetes and etcd's own benchmarks.
The figure is the CPU time of all members for one operation, less their idle use, up to the end
of the flush that follows. It needs Linux, openssl, and Debian's golang-go and
golang-etcd-server-dev. The groups and their rows are:
${Object.entries(GROUPS)
  .map(([group, rows]) => `  ${group.padEnd(8)} ${rows.replaceAll('?', '')}`)
  .join('\n')}`,
  options: {
    only: text('groups or rows, with commas; * stands for any text'),
    beside: build('a build to compare with, in the place of etcd'),
    latencies: flag('also prints p50 and p99'),
    rounds: count('rounds', { full: 5, short: 1 }),
  },
  async run({ only, beside, latencies, rounds }) {
    const ours = { name: 'Quorate', dist: settings.dist };
    const hasEtcd = beside === '' && installedStores().includes('etcd');
    const base = { name: beside === '' ? 'etcd' : 'beside', dist: beside || null };
    const builds = beside !== '' || hasEtcd ? [ours, base] : [ours];
    const pattern = (only || sized({ full: '*', short: 'range-100' })).replace(/[^\w*,-]/g, '');
    const wanted = new RegExp(`^(${pattern.replaceAll('*', '.*').replaceAll(',', '|')})$`);
    const ratios = [];
    for (const [group, names] of Object.entries(GROUPS)) {
      const rows = names
        .split(/\s+/)
        .map((name) => ({ name: name.replace('?', ''), writes: !name.endsWith('?') }))
        .filter(({ name }) => wanted.test(name) || wanted.test(group));
      if (rows.length === 0) continue;
      const figures = await measureGroup(group, { rows, builds, rounds });
      printColumns(ours.name, builds.includes(base) ? base.name : '');
      for (const { name } of rows) {
        const [own, baseline] = [figures(name, ours, 'cpuUs'), figures(name, base, 'cpuUs')];
        print(`${name}, µs`, own, { baseline, goal: hasEtcd ? GOALS[name] : undefined });
        ratios.push(median(baseline.map((each, round) => (own[round] ?? NaN) / each)));
        for (const [figure, label] of latencies ? LATENCIES : []) {
          const [ms, baseline] = [figures(name, ours, figure), figures(name, base, figure)];
          if (ms.some((each) => each > 0)) print(`  ${label}, ms`, ms, { baseline });
        }
      }
      if (group === 'upkeep') printPutsWithCompaction(figures, ours, base);
    }
    if (builds.includes(base)) printScore(ratios);
  },
});

/**
 * Upkeep uses up its data, so each of its rounds has new clusters.
 * @param {string} group @param {{ rows: Row[], builds: Build[], rounds: number }} plan
 * @returns {Promise<Figures>}
 */
async function measureGroup(group, { rows, builds, rounds }) {
  const clusters = group === 'upkeep' ? rounds : 1;
  /** @type {{ row: string, figures: (side: Build, figure: Figure) => number[] }[]} */
  const results = [];
  for (let cluster = 0; cluster < clusters; cluster++) {
    const opened = [];
    for (const each of cluster % 2 === 0 ? builds : builds.toReversed()) {
      opened.push({ of: each, side: await openSide(each, group === 'tls') });
    }
    for (const row of rows) {
      const sides = opened;
      const measured = await alternate({ rounds: rounds / clusters, sides }, (each) =>
        measure(each.side, row),
      );
      results.push({
        row: row.name,
        figures: (wanted, figure) =>
          sides.filter(({ of }) => of === wanted).flatMap((each) => measured(each, figure)),
      });
    }
    for (const { side } of opened) await side.close();
  }
  return (row, side, figure) =>
    results.filter((each) => each.row === row).flatMap(({ figures }) => figures(side, figure));
}

/** @param {Figures} figures @param {Build} ours @param {Build} base */
function printPutsWithCompaction(figures, ours, base) {
  /** @param {Build} side */
  const sums = (side) => {
    const puts = figures('put-burst', side, 'cpuUs');
    return figures('compact-burst', side, 'cpuUs').map((us, round) => us + (puts[round] ?? NaN));
  };
  if (figures('put-burst', ours, 'cpuUs').length === 0) return;
  const goal = base.dist === null ? '≤ 1 ×' : undefined;
  print('put-burst with compact-burst, µs', sums(ours), { baseline: sums(base), goal });
}

/** @param {number[]} ratios */
function printScore(ratios) {
  /** @param {(ratio: number) => boolean} has */
  const rows = (has) => ratios.filter(has).length;
  const [won, lost] = [rows((ratio) => ratio < 0.85), rows((ratio) => ratio > 1.15)];
  console.log(`of ${ratios.length} rows, ${won} cost 15 % less and ${lost} cost 15 % more`);
  print(
    'rows at 2 × or worse',
    rows((ratio) => ratio >= 2),
    { goal: '≤ 8' },
  );
}
