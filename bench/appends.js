import { closeCluster, connect, memberOf, startCluster } from './harness/clusters.js';
import { post } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { median, repeat, timeMs } from './harness/loops.js';
import { threadsCpuMs } from './harness/machine.js';
import { build, count, define, settings } from './harness/options.js';

/** @import { Clerk } from '../src/client/index.ts' */
/** @import { Cluster } from './harness/clusters.js' */

const LINE = 'x'.repeat(100);
const OUTSTANDING = 100;
const SHORT_KEYS = 4_000;

/** @type {Record<string, (clerk: Clerk, key: string) => Promise<unknown>>} */
const SHORT_CALLS = {
  'a short append': (clerk, key) => clerk.append(key, LINE),
  'a get': (clerk, key) => clerk.get(key),
  'a put': (clerk, key) => clerk.put(key, LINE),
};

export const benchmark = define({
  title: 'appends to one key, beside as many puts',
  method: `
One clerk keeps 100 writes of 100 bytes outstanding on one warm member. It appends them to one key,
or puts each under a key of its own. It then reads the appended value, or a put value of that size.
With --before, both builds then serve calls on 4,000 keys whose values stay below 1 KiB.`,
  options: {
    rounds: count('rounds', { full: 7, short: 1 }),
    calls: count('writes a round', { full: 10_000, short: 100 }),
    before: build('an earlier build, to compare short calls with'),
  },
  async run({ rounds, calls, before }) {
    await compareWithPuts(rounds, calls);
    if (before !== '') await compareBuilds(3 * rounds, before);
  },
});

/** @param {number} rounds @param {number} calls */
async function compareWithPuts(rounds, calls) {
  const cluster = await startCluster({ size: 1 });
  const clerk = await connect(cluster);
  const sides = /** @type {const} */ (['appends', 'puts']);
  let round = 0;
  const figures = await alternate({ rounds, sides, warmsUp: true }, async (side) => {
    const key = `log-${round++}`;
    const startMib = await usedMib(cluster);
    const cpuUs = await cpuUsOfCall(cluster, calls, (n) =>
      side === 'appends' ? clerk.append(key, LINE) : clerk.put(`${key}/${n}`, LINE),
    );
    const mib = (await usedMib(cluster)) - startMib;
    if (side === 'puts') await clerk.put(key, LINE.repeat(calls));
    await usedMib(cluster);
    const times = [];
    for (let n = 0; n < 30; n++) times.push(await timeMs(() => clerk.get(key)));
    return { cpuUs, mib, readMs: median(times) };
  });
  printColumns(...sides);
  /** @param {string} label @param {'cpuUs' | 'mib' | 'readMs'} figure @param {`≤ ${number}${' ×' | ''}`} goal */
  const row = (label, figure, goal) =>
    print(label, figures('appends', figure), { baseline: figures('puts', figure), goal });
  row('µs of CPU for a write', 'cpuUs', '≤ 5 ×');
  row('MiB stored', 'mib', '≤ 64');
  row('ms to read the value', 'readMs', '≤ 3 ×');
  await closeCluster(cluster);
}

/** @param {number} rounds @param {string} before */
async function compareBuilds(rounds, before) {
  const start = async (/** @type {string} */ dist) => {
    const cluster = await startCluster({ size: 1, dist });
    return { cluster, clerk: await connect(cluster) };
  };
  const [present, earlier] = [await start(settings.dist), await start(before)];
  const plan = { rounds, sides: [present, earlier], warmsUp: true };
  const figures = await alternate(plan, async ({ cluster, clerk }) => {
    /** @type {Record<string, number>} */
    const costs = {};
    for (const [name, call] of Object.entries(SHORT_CALLS))
      costs[name] = await cpuUsOfCall(cluster, 5 * SHORT_KEYS, (n) =>
        call(clerk, `k${n % SHORT_KEYS}`),
      );
    return costs;
  });
  printColumns('this build', 'before');
  for (const name of Object.keys(SHORT_CALLS)) {
    const baseline = figures(earlier, name);
    print(`µs of CPU for ${name}`, figures(present, name), { baseline, goal: '≤ 1.05 ×' });
  }
}

/** @param {Cluster} cluster @param {number} calls @param {(n: number) => Promise<unknown>} call */
async function cpuUsOfCall({ members }, calls, call) {
  const startMs = threadsCpuMs(members);
  await repeat({ calls, outstanding: OUTSTANDING }, call);
  return (1_000 * (threadsCpuMs(members) - startMs)) / calls;
}

/** It flushes first, because the size of unflushed rows is only a bound. @param {Cluster} cluster */
async function usedMib(cluster) {
  const { url } = memberOf(cluster, 0);
  await post(url, 'maintenance/defragment', {});
  return Number((await post(url, 'maintenance/status', {})).dbSizeInUse) / 2 ** 20;
}
