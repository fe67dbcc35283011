/** Zones, regions and slow disks, for both stores. All calls use etcd's API. */
import { closeCluster, connect, installedStores } from '../harness/clusters.js';
import { range } from '../harness/etcd-api.js';
import { alternate, print, printColumns } from '../harness/figures.js';
import { keyOf, repeat, sleep, steadily, VALUE } from '../harness/loops.js';
import { sized } from '../harness/options.js';
import { put, rolesOf, startDistantCluster } from './cluster.js';

/** @import { DistantCluster } from './cluster.js' */
/** @typedef {Record<string, number>} Figures By their labels. */

const KEY = { key: Buffer.from('key') };
const ZONE_SYNC_MS = 3;
const SLOW_SYNC_MS = 40;
const HICCUP_MS = 750;
const AFTER_PAUSE = `put after a pause, syncs of ${SLOW_SYNC_MS} ms, p50, ms`;
export const FAILED = `puts that fail at one sync of ${HICCUP_MS} ms`;

/** @type {Record<string, import('../harness/figures.js').Goal>} */
const GOALS = { [AFTER_PAUSE]: '≤ 1.15 ×', [FAILED]: '≤ 0' };

/** @param {import('../harness/clusters.js').Store} store */
export async function warmCluster(store) {
  const cluster = await startDistantCluster({ store, hasSlowDisks: true });
  // Node compiles the code of a put only after many of them.
  const { leader } = await rolesOf(cluster);
  const warmUp = { outstanding: 8, calls: sized({ full: 2_000, short: 20 }) };
  await repeat(warmUp, () => put(leader.url, 'key', VALUE));
  return cluster;
}

/** @param {number} rounds @param {(cluster: DistantCluster) => Promise<Figures>} measure */
export async function compare(rounds, measure) {
  /** @type {string[]} */
  let labels = [];
  const figures = await alternate({ rounds, sides: installedStores() }, async (store) => {
    const cluster = await warmCluster(store);
    const measured = await measure(cluster);
    labels = Object.keys(measured);
    await closeCluster(cluster);
    return measured;
  });
  printColumns('Quorate', 'etcd');
  for (const label of labels) {
    print(label, figures('quorate', label), {
      baseline: figures('etcd', label),
      goal: GOALS[label],
    });
  }
}

/** @param {DistantCluster} cluster @param {number} roundTripMs @returns {Promise<Figures>} */
export async function measureSites(cluster, roundTripMs) {
  cluster.separate({ roundTripMs });
  cluster.delaySyncs(ZONE_SYNC_MS);
  const { leader, follower } = await rolesOf(cluster);
  const seconds = sized({ full: 2, short: 0.1 });
  /** @param {(n: number) => Promise<unknown>} call */
  const p50 = async (call) => (await repeat({ seconds, restMs: 15 }, call)).p50;
  const many = () =>
    repeat({ seconds, outstanding: 32 }, (n) => put(leader.url, keyOf('key', n), VALUE));
  const figures = {
    'put at the leader, p50, ms': await p50(() => put(leader.url, 'key', VALUE)),
    'put at a follower, p50, ms': await p50(() => put(follower.url, 'key', VALUE)),
    'get at the leader, p50, ms': await p50(() => range(leader.url, KEY)),
    'puts per second, 32 callers': (await many()).perSecond,
  };
  const clerk = await connect(cluster);
  const longestPutMs = async () => (await repeat({ calls: 3 }, () => clerk.put('key', VALUE))).max;
  await longestPutMs();
  await (await rolesOf(cluster)).leader.member.kill();
  return { ...figures, "a clerk's pause after kill -9, ms": await longestPutMs() };
}

/** @param {DistantCluster} cluster @returns {Promise<Figures>} */
export async function measureHiccup(cluster) {
  const { leader, follower } = await rolesOf(cluster);
  let failed = 0;
  const puts = steadily({ calls: sized({ full: 60, short: 25 }), everyMs: 50 }, () =>
    put(follower.url, 'key', VALUE).catch(() => failed++),
  );
  await sleep(200);
  cluster.delaySyncs(HICCUP_MS, leader.at);
  await sleep(200);
  cluster.delaySyncs(0);
  const { max } = await puts;
  return { [FAILED]: failed, 'the longest of those puts, ms': max };
}

/** @param {DistantCluster} cluster @returns {Promise<Figures>} */
export async function measureDisks(cluster) {
  const hiccup = await measureHiccup(cluster);
  cluster.delaySyncs(SLOW_SYNC_MS);
  const { url } = (await rolesOf(cluster)).leader;
  const loop = { calls: sized({ full: 50, short: 3 }), restMs: 15 };
  const { p50 } = await repeat(loop, () => put(url, 'key', VALUE));
  return { [AFTER_PAUSE]: p50, ...hiccup };
}
