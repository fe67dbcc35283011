/** Clerks, queues and workers for the rows of one scene. */
import { connect } from '../harness/clusters.js';
import { repeat, sleep, timeMs } from '../harness/loops.js';
import { costOfCall, row, settle } from './meter.js';

/**
 * @import { AddOptions, JobHandler, Queue, WorkOptions } from '../../src/recipes/index.ts'
 * @import { Clerk, Cluster } from '../harness/clusters.js'
 * @import { Cost } from './meter.js'
 * @typedef {WorkOptions & { handler?: JobHandler }} Options
 * @typedef {ReturnType<typeof startWorkers>} Workers
 * @typedef {(jobs: Queue, workers: Workers) => Promise<Cost>} Measure
 *
 * @typedef {object} Scene
 * @property {Cluster} cluster
 * @property {Clerk} clerk
 * @property {typeof import('../../src/recipes/index.ts')} recipes
 * @property {number[]} stocks The two sizes of a backlog, or of earlier uses.
 */

export const DATA = 'x'.repeat(100);
export const HOUR_MS = 3_600_000;
let names = 0;

export function newName() {
  return `n${String(names++).padStart(5, '0')}`;
}

/** @param {Scene} scene */
export function queueOf({ recipes, clerk }, name = newName()) {
  return recipes.queue(clerk, name);
}

/** Further clerks, each of which stands for a process. @param {Scene} scene @param {number} count */
export async function processes({ cluster }, count) {
  while (cluster.clerks.length <= count) await connect(cluster);
  return cluster.clerks.slice(1, count + 1);
}

/** @template T @param {T[]} items @param {number} n */
export function inTurn(items, n) {
  return /** @type {T} */ (items[n % items.length]);
}

/** Starts a worker on each queue. @param {Queue[]} queues @param {Options} options */
export function startWorkers(queues, { handler, ...options } = {}) {
  let [ended, wanted, wake] = [0, 0, () => {}];
  /** @param {Parameters<JobHandler>} given */
  const counted = async (...given) => {
    await handler?.(...given);
    if (++ended >= wanted) wake();
  };
  const stopping = new AbortController();
  const all = { leaseTtlMs: 600_000, ...options, signal: stopping.signal };
  const working = Promise.all(queues.map((jobs) => jobs.work(counted, all)));
  return {
    /** Waits for the end of so many handlers. @param {number} count @returns {Promise<void>} */
    until: (count) =>
      new Promise((resolve) => {
        [wanted, wake] = [count, resolve];
        if (ended >= count) resolve();
      }),
    stop() {
      stopping.abort();
      return working;
    },
  };
}

/**
 * Measures a new queue with workers in so many processes.
 * @param {Scene} scene @param {number} size @param {Options} options @param {Measure} measure
 */
export async function withWorkers(scene, size, options, measure) {
  const name = newName();
  const queues = (await processes(scene, size)).map((clerk) => scene.recipes.queue(clerk, name));
  const workers = startWorkers(queues, options);
  return await measure(queueOf(scene, name), workers).finally(workers.stop);
}

/** @param {Queue} jobs @param {Measure} measure */
export function withWorker(jobs, measure) {
  const workers = startWorkers([jobs]);
  return measure(jobs, workers).finally(workers.stop);
}

/** @param {Queue} jobs @param {number} calls @param {(n: number) => AddOptions} [optionsOf] */
export function fill(jobs, calls, optionsOf) {
  return repeat({ calls, outstanding: 500 }, (n) => jobs.add(DATA, optionsOf?.(n)));
}

/** @param {Queue} jobs @param {number} count @param {Options} [options] */
export function drain(jobs, count, options) {
  const workers = startWorkers([jobs], { concurrency: 50, ...options });
  return workers.until(count).then(workers.stop);
}

/**
 * Prepares a queue of each size, and returns a function that prints a row about them.
 * @param {Scene} scene @param {string} by
 * @param {(jobs: Queue, size: number) => Promise<unknown>} prepare
 */
export async function stocked(scene, by, prepare, sizes = scene.stocks) {
  for (const size of sizes) await prepare(queueOf(scene, `${size}`), size);
  /** @param {string} what @param {(jobs: Queue, name: string) => Promise<Cost>} measure */
  const each = (what, measure, options = {}) =>
    row(`${what}, by ${by}`, sizes, (n) => measure(queueOf(scene, `${n}`), `${n}`), options);
  return each;
}

/** The worker takes no job. @param {Queue} jobs */
export function startAndStop(jobs) {
  return costOfCall(5, async () => {
    await jobs.pause();
    const { stop } = startWorkers([jobs]);
    await settle().then(stop);
    await jobs.resume();
  });
}

/** @param {AddOptions} [options] @returns {Measure} */
export function oneByOne(options, data = DATA) {
  return (jobs, workers) =>
    costOfCall(12, async (n) => {
      await jobs.add(data, options);
      await workers.until(n + 1);
      await settle();
    });
}

/** The longest of three hand-overs of a lock to the scene's clerk. @param {Scene} scene */
export async function handOverMs(scene) {
  const other = inTurn(await processes(scene, 1), 0);
  let ms = 0;
  for (let n = 0; n < 3; n++) {
    const held = await other.lock('unrelated');
    const next = scene.clerk.lock('unrelated');
    await settle();
    ms = Math.max(ms, await timeMs(() => held.release().then(() => next)));
    await (await next).release();
    await sleep(300);
  }
  return { ms };
}
