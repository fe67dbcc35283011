/** Disks that stall, stay slow or hang. Each scene gets a new cluster of Quorate. */
import { closeCluster, connect } from '../harness/clusters.js';
import { alternate, print, printColumns } from '../harness/figures.js';
import { repeat, sleep, VALUE } from '../harness/loops.js';
import { sized } from '../harness/options.js';
import { FAILED, measureHiccup, warmCluster } from './beside-etcd.js';
import { put, rolesOf } from './cluster.js';

/** @typedef {(cluster: import('./cluster.js').DistantCluster) => Promise<Record<string, number>>} Scene */

const SLOW_MS = 650;
const REST_MS = 30;

/** @type {Scene} */
async function slowLeader(cluster) {
  const clerk = await connect(cluster);
  /** @param {number} full Seconds. */
  const p50 = async (full) => {
    const loop = { seconds: sized({ full, short: 0.1 }), restMs: REST_MS };
    return (await repeat(loop, () => clerk.put('key', VALUE))).p50;
  };
  const healthyMs = await p50(5);
  cluster.delaySyncs(sized({ full: SLOW_MS, short: 20 }), (await rolesOf(cluster)).leader.at);
  await p50(15);
  return { healthyMs, putMs: await p50(5) };
}

/** @type {Scene} */
async function hungLeader(cluster) {
  const { leader, follower } = await rolesOf(cluster);
  const seconds = sized({ full: 8, short: 0.2 });
  let failed = 0;
  const puts = repeat({ seconds, restMs: REST_MS }, () =>
    put(follower.url, 'key', VALUE).catch(() => failed++),
  );
  await sleep(100);
  cluster.delaySyncs(1_000 * seconds, leader.at);
  return { waitMs: (await puts).max, failed };
}

/** @type {Scene} */
async function allSlow(cluster) {
  const clerk = await connect(cluster);
  const { follower } = await rolesOf(cluster);
  const { term } = await clerk.status();
  cluster.delaySyncs(sized({ full: SLOW_MS, short: 20 }));
  const loop = { seconds: sized({ full: 120, short: 0.1 }), outstanding: 4, restMs: REST_MS };
  await repeat(loop, () => put(follower.url, 'key', VALUE));
  return { handOvers: (await clerk.status()).term - term };
}

/** @param {number} rounds */
export async function measureBadDisks(rounds) {
  /** @type {Scene[]} */
  const sides = [slowLeader, hungLeader, measureHiccup, allSlow];
  const figures = await alternate({ rounds, sides }, async (scene) => {
    const cluster = await warmCluster('quorate');
    const measured = await scene(cluster);
    cluster.delaySyncs(0);
    await closeCluster(cluster);
    return measured;
  });
  const none = /** @type {const} */ ({ goal: '≤ 0', inEveryRound: true });
  printColumns('Quorate', 'healthy');
  print(`put after 15 s of ${SLOW_MS} ms at the leader, ms`, figures(slowLeader, 'putMs'), {
    baseline: figures(slowLeader, 'healthyMs'),
    goal: '≤ 2 ×',
  });
  print('hung leader: longest put at a follower, ms', figures(hungLeader, 'waitMs'), {
    goal: '≤ 2500',
  });
  print('hung leader: puts that fail there', figures(hungLeader, 'failed'), none);
  print(FAILED, figures(measureHiccup, FAILED), none);
  print(`hand-overs in 2 min, all syncs at ${SLOW_MS} ms`, figures(allSlow, 'handOvers'), none);
}
