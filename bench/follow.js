import { loadRecipes } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { alternate, expectCount, print, printColumns } from './harness/figures.js';
import { sleep, steadily, until } from './harness/loops.js';
import { countThreadsCpu } from './harness/machine.js';
import { count, define } from './harness/options.js';

/**
 * @typedef {import('../src/recipes/index.ts').Queue} Queue
 * @typedef {object} Scene
 * @property {import('./harness/clusters.js').Cluster} cluster
 * @property {Queue} jobs The queue object of the readers.
 * @property {string[]} ids
 * @property {number} seconds
 */

export const benchmark = define({
  title: 'followers of 1,000 jobs, beside polling each job once a second',
  method: `
One clerk follows each job, or asks for its status once a second. The figure is the CPU time of the
only member, with the readers' start. First nothing changes. Then each job reports progress every
ten seconds, which the figure includes.`,
  options: {
    followers: count('jobs, each with one reader', { full: 1_000, short: 10 }),
    seconds: count('seconds a round', { full: 10, short: 1 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ followers, seconds, rounds }) {
    const cluster = await startCluster({ size: 1 });
    const { queue } = await loadRecipes(cluster.dist);
    const [jobs, own] = [queue(await connect(cluster), 'q'), queue(await connect(cluster), 'q')];
    const ids = Array.from({ length: followers }, (_, n) => `${n}`);
    await Promise.all(ids.map((id) => own.add(null, { id })));
    const stop = new AbortController();
    /** @type {((value: number) => Promise<unknown>)[]} */
    const reporters = [];
    const working = own.work((_, { progress }) => new Promise(() => reporters.push(progress)), {
      concurrency: followers,
      graceMs: 0,
      signal: stop.signal,
    });
    await until('all jobs to run', async () => reporters.length === followers);
    const scene = { cluster, jobs, ids, seconds };
    await compareReaders('no job changes', scene, rounds, () => sleep(1_000 * seconds));
    const reports = { calls: (followers * seconds) / 10, everyMs: 10_000 / followers };
    await compareReaders('a report for each job every 10 s', scene, rounds, () =>
      steadily(reports, async (n) => reporters[n % followers]?.(performance.now())),
    );
    stop.abort();
    await working;
  },
});

/**
 * @param {string} title @param {Scene} scene @param {number} rounds
 * @param {() => Promise<unknown>} load
 */
async function compareReaders(title, scene, rounds, load) {
  const nobody = async () => {};
  const figures = await alternate({ rounds, sides: [follow, poll, nobody] }, async (read) => {
    const usedMs = countThreadsCpu(scene.cluster.members);
    await Promise.all([read(scene), load()]);
    return { cpuMs: usedMs() / scene.seconds };
  });
  console.log(title);
  printColumns('followJob', 'polling');
  const baseline = figures(poll, 'cpuMs');
  print("the member's CPU, ms a second", figures(follow, 'cpuMs'), { baseline, goal: '≤ 1 ×' });
  print('the same without readers', figures(nobody, 'cpuMs'));
}

/** @param {Scene} scene */
async function follow({ cluster, jobs, ids, seconds }) {
  const { followJob } = await loadRecipes(cluster.dist);
  const followers = ids.map((id) => followJob(jobs, id));
  const reading = followers.map(async (statuses) => {
    let got = 0;
    for await (const _ of statuses) got++;
    return got;
  });
  await sleep(1_000 * seconds);
  await Promise.all(followers.map((statuses) => statuses.return()));
  const served = (await Promise.all(reading)).filter((got) => got > 0);
  expectCount('followers with a status', { got: served.length, wanted: ids.length });
}

/** @param {Scene} scene */
async function poll({ jobs, ids, seconds }) {
  const loop = { calls: ids.length * seconds, everyMs: 1_000 / ids.length };
  await steadily(loop, (n) => jobs.status(`${n % ids.length}`));
}
