import { fetchSnapshot } from './harness/build.js';
import {
  closeCluster,
  closeClusters,
  connect,
  installedStores,
  memberOf,
  NO_QUOTA,
  startCluster,
} from './harness/clusters.js';
import { fill, leaderOf } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { clerkLoad } from './harness/load.js';
import { keyOf, repeat, scatter, timeMs, until, VALUE } from './harness/loops.js';
import { countCpu, memoryMib } from './harness/machine.js';
import { count, define, sized, someOf } from './harness/options.js';
import { hasRevision, transferMs } from './harness/transfer.js';

/** @typedef {{ mib: number, keys: number, rounds: number, seconds: number }} Sizes */

const PARTS = { rate, memory, snapshot };

export const benchmark = define({
  title: 'large states: put rate, memory and snapshots',
  method: `
  rate       random puts of a clerk, 1,000 outstanding, among many keys and among 10,000
  memory     resident memory per million keys, beside etcd, measured with a fifth of the keys
  snapshot   saving one; then one of three members returns after the log was truncated`,
  options: {
    only: someOf(Object.keys(PARTS)),
    mib: count('size of the values for snapshot, MiB', {
      full: 1_024,
      short: 24,
      min: 24,
    }),
    keys: count('keys for rate and memory', { full: 10_000_000, short: 5_000 }),
    rounds: count('rounds of rate', { full: 3, short: 1 }),
    seconds: count('seconds of each load', { full: 5, short: 0.1 }),
  },
  async run(options) {
    for (const [name, measure] of Object.entries(PARTS)) {
      if (options.only?.includes(name) === false) continue;
      console.log(name);
      await measure(options);
      await closeClusters();
    }
  },
});

/** @param {Sizes} sizes */
async function rate({ keys, rounds, seconds }) {
  /** @param {number} count */
  const start = async (count) => {
    const cluster = await startCluster({ size: 1, flags: NO_QUOTA });
    await fill(cluster, smallKeys(count));
    return { cluster, keys: { prefix: 'key', count } };
  };
  const [few, many] = [await start(Math.min(keys, 10_000)), await start(keys)];
  const measured = { outstanding: sized({ full: 1_000, short: 100 }), seconds };
  const figures = await alternate({ rounds, sides: [few, many], warmsUp: true }, async (side) => {
    const used = countCpu(side.cluster.members);
    const load = { keys: side.keys, warmUp: { ...measured, seconds: seconds / 5 }, measured };
    const { perSecond, calls } = await clerkLoad(side.cluster, { call: 'put', ...load });
    return { perSecond, cpuUs: (1_000 * used().cpuMs) / calls };
  });
  printColumns(`among ${keys} keys`, `among ${few.keys.count}`);
  const baseline = figures(few, 'perSecond');
  print('puts per second', figures(many, 'perSecond'), { baseline, goal: '≥ 0.8 ×' });
  print('CPU time, µs a put', figures(many, 'cpuUs'), { baseline: figures(few, 'cpuUs') });
}

/** @param {Sizes} sizes */
async function memory(sizes) {
  const keys = Math.ceil(sizes.keys / 5);
  const figures = await alternate({ rounds: 1, sides: installedStores() }, async (store) => {
    const cluster = await startCluster({ store, size: 1, flags: NO_QUOTA });
    const { member } = memberOf(cluster, 0);
    const before = memoryMib(member);
    await fill(cluster, smallKeys(keys));
    const after = memoryMib(member);
    await closeCluster(cluster);
    const millions = keys / 1e6;
    return {
      rss: (after.rss - before.rss) / millions,
      own: (after.anonymous - before.anonymous) / millions,
    };
  });
  printColumns('Quorate', 'etcd');
  const baseline = figures('etcd', 'rss');
  print('MiB per million keys', figures('quorate', 'rss'), { baseline, goal: '≤ 1 ×' });
  print('  anonymous part', figures('quorate', 'own'), { baseline: figures('etcd', 'own') });
}

/** @param {Sizes} sizes */
async function snapshot({ mib, seconds }) {
  // This is the smallest log, so a member that was down needs a snapshot.
  const cluster = await startCluster({ flags: [...NO_QUOTA, '--max-log-bytes', `${8 * 2 ** 20}`] });
  const { member, url } = memberOf(cluster, 2);
  await member.kill();
  await fill(cluster, { keys: 1_024 * mib, valueBytes: 1_024 });
  let mb = 0;
  const saveMs = await timeMs(async () => {
    const options = { endpoints: cluster.urls.slice(0, 2), timeoutMs: 60_000 };
    for await (const { data } of fetchSnapshot(options)) mb += data.length / 1e6;
  });
  print(`saving ${Math.round(mb)} MB, MB/s`, (1_000 * mb) / saveMs);

  const clerk = await connect(cluster);
  const writers = { outstanding: 10, restMs: 10 };
  /** @param {number} n */
  const put = (n) => clerk.put(keyOf('key', n % 10_000), VALUE);
  const alone = await repeat({ ...writers, seconds }, put);
  const { revision } = await leaderOf(cluster);
  const isBack = () => hasRevision(url, revision);
  const during = member.start().then(() => until('the third member', isBack, 90 + mib));
  const beside = await repeat({ ...writers, during }, put);
  print("from the member's start until it has all, s", beside.ms / 1_000);
  print('the transfer alone, MB/s', (1_000 * mb) / (await transferMs(cluster, 'm3')), {
    goal: '≥ 100',
  });
  printColumns('meanwhile', 'before');
  print('p99 of puts, ms', beside.p99, { baseline: alone.p99, goal: '≤ 3 ×' });
}

/** Keys of 16 bytes in scattered order, with values of 128. @param {number} keys */
function smallKeys(keys) {
  return {
    keys,
    valueBytes: 128,
    keyAt: (/** @type {number} */ n) => keyOf('key', scatter(n, keys)),
  };
}
