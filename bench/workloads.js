import { installedStores } from './harness/clusters.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { median } from './harness/loops.js';
import { build, count, define, flag, settings, sized, text } from './harness/options.js';
import { fileMibOf, measure } from './workloads/measure.js';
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
  aged: 'range-scattered? compact-aged range-aged? compact-aged-busy',
  million: 'load-million compact-million',
  warm: 'mutex-free-warm mutex-contended-warm watch-resume-warm put-1-client-warm',
};

/** The groups that end with the size of a member's file, and its goal. @type {Goals} */
const FILE_GOALS = { aged: '≤ 1.3 ×', million: '≤ 1.8 ×' };
/** This row exists for the p99 of the puts beside it. */
const BUSY_ROW = 'compact-aged-busy';

/** For the CPU time beside etcd. @type {Goals} */
const GOALS = {
  'range-1000': '≤ 2.5 ×',
  'range-10000': '≤ 2.5 ×',
  'keys-10000': '≤ 1.2 ×',
  'pods-paged': '≤ 1.4 ×',
  'keep-alive-300': '≤ 1.6 ×',
  'watch-resume': '≤ 3 ×',
  'range-scattered': '≤ 1.6 ×',
  'compact-aged': '≤ 1.5 ×',
};

/**
 * @typedef {import('./workloads/side.js').Build} Build
 * @typedef {Record<string, import('./harness/figures.js').Goal>} Goals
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
golang-etcd-server-dev.

The group aged has 120,000 keys in random order, and overwrites 80,000 before each compaction.
The group million has one round. Both end with the size of a member's file. A row of the group
warm runs five times before its first round. The groups and their rows are:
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
      const plan = { rows, builds, rounds: group === 'million' ? 1 : rounds };
      const { figures, fileMib } = await measureGroup(group, plan);
      printColumns(ours.name, builds.includes(base) ? base.name : '');
      for (const { name } of rows) {
        const [own, baseline] = [figures(name, ours, 'cpuUs'), figures(name, base, 'cpuUs')];
        print(`${name}, µs`, own, { baseline, goal: hasEtcd ? GOALS[name] : undefined });
        ratios.push(median(baseline.map((each, round) => (own[round] ?? NaN) / each)));
        for (const [figure, label] of LATENCIES) {
          const isMain = name === BUSY_ROW && figure === 'putP99';
          if (!latencies && !isMain) continue;
          const goal = isMain && !hasEtcd ? '≤ 1.2 ×' : undefined;
          const [ms, baseline] = [figures(name, ours, figure), figures(name, base, figure)];
          if (ms.some((each) => each > 0)) print(`  ${label}, ms`, ms, { baseline, goal });
        }
      }
      if (group in FILE_GOALS) {
        const [baseline, goal] = [fileMib.get(base) ?? [], hasEtcd ? FILE_GOALS[group] : undefined];
        print(`the file after ${group}, MiB`, fileMib.get(ours) ?? [], { baseline, goal });
      }
      if (group === 'upkeep') printPutsWithCompaction(figures, ours, base);
    }
    if (builds.includes(base)) printScore(ratios);
  },
});

/**
 * Upkeep uses up its data, so each of its rounds has new clusters.
 * @param {string} group @param {{ rows: Row[], builds: Build[], rounds: number }} plan
 * @returns {Promise<{ figures: Figures, fileMib: Map<Build, number> }>}
 */
async function measureGroup(group, { rows, builds, rounds }) {
  const clusters = group === 'upkeep' ? rounds : 1;
  /** @type {{ row: string, figures: (side: Build, figure: Figure) => number[] }[]} */
  const results = [];
  const fileMib = new Map();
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
    for (const { of, side } of opened) {
      if (group in FILE_GOALS) fileMib.set(of, await fileMibOf(side));
      await side.close();
    }
  }
  /** @type {Figures} */
  const figures = (row, side, figure) =>
    results.filter((each) => each.row === row).flatMap((each) => each.figures(side, figure));
  return { figures, fileMib };
}

/** @param {Figures} figures @param {Build} ours @param {Build} base */
function printPutsWithCompaction(figures, ours, base) {
  /** @param {Build} side */
  const sums = (side) => {
    const puts = figures('put-burst', side, 'cpuUs');
    return figures('compact-burst', side, 'cpuUs').map((us, round) => us + (puts[round] ?? NaN));
  };
  if (figures('put-burst', ours, 'cpuUs').length === 0) return;
  const goal = base.dist === null ? '≤ 0.9 ×' : undefined;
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
