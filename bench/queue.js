import { join } from 'node:path';
import { Queue as BullQueue, Worker as BullWorker } from 'bullmq';
import { Redis } from 'ioredis';
import { findFreePorts, loadRecipes } from './harness/build.js';
import { newDirectory } from './harness/clean-up.js';
import {
  closeCluster,
  connect,
  foreignServer,
  startCluster,
  startMember,
  versionOf,
} from './harness/clusters.js';
import { alternate, expectCount, print, printColumns } from './harness/figures.js';
import { median, repeat, sleep, timeMs } from './harness/loops.js';
import { count, define, sized } from './harness/options.js';

/**
 * @typedef {object} System A queue on a store of its own.
 * @property {(n: number, group?: string) => Promise<unknown>} add
 * @property {(handlers: number, onJob: () => unknown) => () => Promise<void>} work
 *   Its result stops the worker, and waits for the jobs that have begun.
 * @property {() => Promise<number>} left Counts the unfinished jobs.
 * @property {() => Promise<void>} close
 */

const ADDS_OUTSTANDING = 500;
const GROUPS = 100;
/** The slower kinds of work get this share of the jobs. */
const SLOW_SHARE = 0.2;
const TEXT = 'x'.repeat(100);

export const benchmark = define({
  title: 'the job queue beside BullMQ, and with a long backlog',
  method: `
Each round starts new servers with default settings. BullMQ runs on one Redis that syncs every
write (appendfsync always). One process adds the jobs, ${ADDS_OUTSTANDING} at a time. Then one worker runs empty
handlers. Both queues keep finished jobs. Fewer jobs follow with slow handlers, and in ${GROUPS} groups,
which BullMQ's free edition lacks. Pickup is the time from an add to its handler in an idle queue.
Finally, our queue runs in front of a backlog, and
alternates with a cluster that has none.`,
  options: {
    handlers: count('handlers of the worker', { full: 50, short: 5 }),
    jobs: count('jobs a round', { full: 30_000, short: 50 }),
    backlog: count('jobs that wait behind them; 0: skip', { full: 1_000_000, short: 200, min: 0 }),
    members: count('members of Quorate', { full: 3, short: 1 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ handlers, jobs, backlog, members, rounds }) {
    const version = versionOf('redis-server');
    console.log(version ?? 'Quorate runs alone, because redis-server is not in the PATH');
    const ours = () => startQuorate(members);
    const sizes = [...new Set([1, members])];
    const sides = version === null ? sizes : [...sizes, null];
    const figures = await alternate({ rounds, sides, warmsUp: true }, async (size) => {
      const system = await (size === null ? startBull() : startQuorate(size));
      const fewer = Math.ceil(jobs * SLOW_SHARE);
      const added = await add(system, jobs);
      const done = await work(system, handlers, jobs);
      await add(system, fewer);
      const slow = await work(system, handlers, fewer, (n) => sleep(1 + ((n * 7) % 20)));
      if (size !== null) await add(system, fewer, (n) => `${n % GROUPS}`);
      const grouped = size === null ? [] : await work(system, handlers, fewer);
      const pickup = await pickupMs(system);
      await system.close();
      return { added, done, slow, grouped, pickup };
    });
    for (const size of sizes) {
      printColumns(`Quorate, cluster of ${size}`, 'BullMQ');
      /** @param {string} label @param {Parameters<typeof figures>[1]} name */
      const row = (label, name) =>
        print(label, figures(size, name), { baseline: figures(null, name) });
      row('jobs added per second', 'added');
      row('jobs done per second', 'done');
      row('the same with handlers of 1 to 20 ms', 'slow');
      row('the same in groups', 'grouped');
      row('pickup, p50, ms', 'pickup');
    }
    if (backlog === 0) return;

    const [long, empty] = [await ours(), await ours()];
    await add(long, backlog);
    const rates = await alternate(
      { rounds, sides: [long, empty], warmsUp: true },
      async (system) => {
        await add(system, jobs);
        return { done: await work(system, handlers, jobs) };
      },
    );
    printColumns(`backlog of ${backlog.toLocaleString('en')}`, 'none');
    print('jobs done per second', rates(long, 'done'), {
      baseline: rates(empty, 'done'),
      goal: '≥ 0.67 ×',
    });
  },
});

/**
 * Returns jobs per second.
 * @param {System} system @param {number} calls @param {(n: number) => string} [groupOf]
 */
async function add(system, calls, groupOf) {
  const loop = { calls, outstanding: ADDS_OUTSTANDING };
  return (await repeat(loop, (n) => system.add(n, groupOf?.(n)))).perSecond;
}

/** @param {System} system */
async function pickupMs(system) {
  let onJob = () => {};
  const stop = system.work(1, () => onJob());
  const times = [];
  for (let n = 0; n < sized({ full: 25, short: 2 }); n++) {
    await sleep(20);
    const pickUp = () =>
      new Promise((resolve, reject) => {
        onJob = () => resolve(null);
        system.add(n).catch(reject);
      });
    times.push(await timeMs(pickUp));
  }
  await stop();
  return median(times);
}

/**
 * Returns jobs per second, up to the start of the last one.
 * @param {System} system @param {number} handlers @param {number} jobs
 * @param {(n: number) => unknown} [handle]
 */
async function work(system, handlers, jobs, handle) {
  const before = await system.left();
  const startMs = performance.now();
  let runs = 0;
  let stop = async () => {};
  await new Promise((resolve) => {
    stop = system.work(handlers, () => {
      if (++runs === jobs) resolve(null);
      return handle?.(runs);
    });
  });
  const ms = performance.now() - startMs;
  await stop();
  expectCount('finished jobs', { got: before - (await system.left()), wanted: runs });
  return (1_000 * jobs) / ms;
}

/** @param {number} size @returns {Promise<System>} */
async function startQuorate(size) {
  const cluster = await startCluster({ size });
  const jobs = (await loadRecipes(cluster.dist)).queue(await connect(cluster), 'bench');
  return {
    add: (n, group) => jobs.add({ n, text: TEXT }, group === undefined ? {} : { group }),
    work(concurrency, onJob) {
      const stop = new AbortController();
      const working = jobs.work(() => onJob(), { concurrency, signal: stop.signal });
      return () => {
        stop.abort();
        return working;
      };
    },
    async left() {
      const { ready, waiting, delayed, running, failed } = await jobs.counts();
      return ready + waiting + delayed + running + failed;
    },
    close: () => closeCluster(cluster),
  };
}

/** @returns {Promise<System>} */
async function startBull() {
  const directory = newDirectory();
  const [port = 0] = await findFreePorts(1);
  const connection = { host: '127.0.0.1', port };
  const redis = foreignServer('redis-server', {
    logPath: join(directory, 'redis.log'),
    flags: {
      bind: '127.0.0.1',
      port,
      dir: directory,
      appendonly: 'yes',
      appendfsync: 'always',
      save: '',
    },
    separatesValues: true,
    async isReady() {
      const client = new Redis({ ...connection, retryStrategy: null });
      // The ping rejects with the same error.
      client.on('error', () => {});
      return (await client.ping().finally(() => client.disconnect())) === 'PONG';
    },
  });
  await startMember(redis);
  const jobs = new BullQueue('bench', { connection });
  return {
    add: (n) => jobs.add('job', { n, text: TEXT }),
    work(concurrency, onJob) {
      const worker = new BullWorker('bench', async () => onJob(), { connection, concurrency });
      return () => worker.close();
    },
    left: () => jobs.getJobCountByTypes('waiting', 'delayed', 'active', 'failed'),
    async close() {
      await jobs.close();
      await redis.kill();
    },
  };
}
