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
import { repeat } from './harness/loops.js';
import { count, define } from './harness/options.js';

/**
 * @typedef {object} System A queue on a store of its own.
 * @property {(n: number) => Promise<unknown>} add
 * @property {(handlers: number, onJob: () => void) => () => Promise<void>} work
 *   Its result stops the worker, and waits for the jobs that have begun.
 * @property {() => Promise<number>} left Counts the unfinished jobs.
 * @property {() => Promise<void>} close
 */

const ADDS_OUTSTANDING = 500;
const TEXT = 'x'.repeat(100);

export const benchmark = define({
  title: 'the job queue beside BullMQ, and with a long backlog',
  method: `
Each round starts new servers with default settings. BullMQ runs on one Redis that syncs every
write (appendfsync always). One process adds the jobs, ${ADDS_OUTSTANDING} at a time. Then one worker runs empty
handlers. Both queues keep finished jobs. Finally, our queue runs in front of a backlog, and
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
    const sides = version === null ? [ours] : [ours, startBull];
    const figures = await alternate({ rounds, sides, warmsUp: true }, async (start) => {
      const system = await start();
      const added = await add(system, jobs);
      const done = await work(system, handlers, jobs);
      await system.close();
      return { added, done };
    });
    printColumns('Quorate', 'BullMQ');
    print('jobs added per second', figures(ours, 'added'), {
      baseline: figures(startBull, 'added'),
    });
    print('jobs done per second', figures(ours, 'done'), { baseline: figures(startBull, 'done') });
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

/** Returns jobs per second. @param {System} system @param {number} calls */
async function add(system, calls) {
  return (await repeat({ calls, outstanding: ADDS_OUTSTANDING }, system.add)).perSecond;
}

/**
 * Returns jobs per second, up to the start of the last one.
 * @param {System} system @param {number} handlers @param {number} jobs
 */
async function work(system, handlers, jobs) {
  const before = await system.left();
  const startMs = performance.now();
  let runs = 0;
  let stop = async () => {};
  await new Promise((resolve) => {
    stop = system.work(handlers, () => ++runs === jobs && resolve(null));
  });
  const ms = performance.now() - startMs;
  await stop();
  expectCount('finished jobs', { got: before - (await system.left()), wanted: runs });
  return (1_000 * jobs) / ms;
}

/** @param {number} size @returns {Promise<System>} */
async function startQuorate(size) {
  const cluster = await startCluster({ size });
  const jobs = (await loadRecipes()).queue(await connect(cluster), 'bench');
  return {
    add: (n) => jobs.add({ n, text: TEXT }),
    work(concurrency, onJob) {
      const stop = new AbortController();
      const working = jobs.work(() => void onJob(), { concurrency, signal: stop.signal });
      return () => {
        stop.abort();
        return working;
      };
    },
    async left() {
      const { ready, delayed, running, failed } = await jobs.counts();
      return ready + delayed + running + failed;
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
      const worker = new BullWorker('bench', async () => void onJob(), { connection, concurrency });
      return () => worker.close();
    },
    left: () => jobs.getJobCountByTypes('waiting', 'delayed', 'active', 'failed'),
    async close() {
      await jobs.close();
      await redis.kill();
    },
  };
}
