import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from './harness/clusters.js';
import { leaderOf, post } from './harness/etcd-api.js';
import { print } from './harness/figures.js';
import { callOf, clerkLoad, etcdLoad, GET, MANY_KEYS, PUT } from './harness/load.js';
import { keyOf } from './harness/loops.js';
import { sum } from './harness/machine.js';
import { PUT_REQUEST } from './harness/messages.js';
import { count, define, sized } from './harness/options.js';

/**
 * @import { Cluster } from './harness/clusters.js'
 * @typedef {{ cluster: Cluster, leader: string, seconds: number }} Target
 * @typedef {Promise<{ perSecond: number, refused?: number }>} Running A clerk's failure rejects.
 */

const PUTS = { ...PUT, keys: MANY_KEYS };
const LARGE = { key: Buffer.from(keyOf('big', 0)), value: new Uint8Array(15_000) };
const LARGE_PUTS = { ...callOf('Put', PUT_REQUEST.encode(LARGE)), keys: MANY_KEYS };
/** Calls outstanding on each of the 50 connections of a flood. */
const flood = () => sized({ full: 1_000, short: 50 });

/** @type {Record<string, (target: Target) => Running[]>} */
const LOADS = {
  '1,000 puts at the leader': ({ leader, seconds }) => [etcdLoad(leader, { ...PUTS, seconds })],
  '50,000 puts at the leader': ({ leader, seconds }) => [
    etcdLoad(leader, { ...PUTS, streams: flood(), seconds }),
  ],
  '50,000 puts at each member': ({ cluster, seconds }) =>
    cluster.urls.map((url) => etcdLoad(url, { ...PUTS, streams: flood(), seconds })),
  '50,000 gets at each member': ({ cluster, seconds }) =>
    cluster.urls.map((url) => etcdLoad(url, { ...GET, streams: flood(), seconds })),
  '5,000 puts from each of four clerks': ({ cluster, seconds }) =>
    Array.from({ length: 4 }, () =>
      clerkLoad(cluster, { call: 'put', measured: { outstanding: 5 * flood(), seconds } }),
    ),
  '1,000 puts of 15 kB at each member': ({ cluster, seconds }) =>
    cluster.urls.map((url) => etcdLoad(url, { ...LARGE_PUTS, seconds })),
};

export const benchmark = define({
  title: 'elections and failed calls under overload',
  method: 'Six loads share the time. Each keeps the named number of calls outstanding.',
  options: {
    seconds: count('duration of all loads', { full: 600, short: 3 }),
    busy: count('processes that spin beside the cluster', { full: 4, short: 1, min: 0 }),
  },
  async run({ seconds, busy }) {
    const cluster = await startCluster();
    for (let n = 0; n < busy; n++) spawn(process.execPath, ['-e', 'for (;;);']);
    const loads = Object.entries(LOADS);
    for (const [name, start] of loads) {
      const { url: leader } = await leaderOf(cluster);
      const termBefore = await termOf(cluster);
      const results = await Promise.all(
        start({ cluster, leader, seconds: seconds / loads.length }),
      );
      print(`${name}, per s`, sum(results.map(({ perSecond }) => perSecond)));
      print('  failed calls', sum(results.map(({ refused = 0 }) => refused)), { goal: '≤ 0' });
      print('  elections', (await termOf(cluster)) - termBefore, { goal: '≤ 0' });
    }
    if (process.exitCode) printLogs(cluster);
  },
});

/** @param {Cluster} cluster */
async function termOf(cluster) {
  const { url } = await leaderOf(cluster);
  return Number((await post(url, 'maintenance/status', {})).raftTerm);
}

/** @param {Cluster} cluster */
function printLogs({ members, directory }) {
  for (const at of members.keys()) {
    const lines = readFileSync(join(directory, `m${at + 1}.log`), 'utf8').split('\n');
    console.error(`The log of m${at + 1} ends with:\n${lines.slice(-40).join('\n')}`);
  }
}
