/** Timed work on any queue of `queues.js`. */
import { expectCount } from '../harness/figures.js';
import { median, repeat, sleep, timeMs } from '../harness/loops.js';

/** @import { JobQueue } from './queues.js' */

export const ADDS_OUTSTANDING = 500;
const DATA = { text: 'x'.repeat(100) };

/**
 * Returns single adds per second.
 * @param {JobQueue} queue @param {number} jobs @param {(n: number) => string} [groupOf]
 */
export async function add(queue, jobs, groupOf) {
  const calls = queue.fill === undefined ? jobs : Math.ceil(jobs / 20);
  const loop = { calls, outstanding: ADDS_OUTSTANDING };
  const { perSecond } = await repeat(loop, (n) => queue.add({ n, ...DATA }, groupOf?.(n)));
  await queue.fill?.(Array.from({ length: jobs - calls }, (_, n) => ({ n, ...DATA })));
  return perSecond;
}

/**
 * Returns jobs per second, up to the last commit, so that an early start gains nothing.
 * @param {JobQueue} queue @param {{ handlers: number, jobs: number }} pass
 * @param {(n: number) => unknown} [handle]
 */
export async function work(queue, { handlers, jobs }, handle) {
  const before = await queue.left();
  const startMs = performance.now();
  let runs = 0;
  /** @type {() => Promise<unknown>} */
  let stop = async () => null;
  await new Promise((resolve) => {
    stop = queue.work(handlers, () => {
      if (++runs === jobs) resolve(null);
      return handle?.(runs);
    });
  });
  for (let n = 0; n < 10_000 && (await queue.left()) > before - jobs; n++) await sleep(2);
  const ms = performance.now() - startMs;
  await stop();
  expectCount('finished jobs', { got: before - (await queue.left()), wanted: runs });
  return (1_000 * jobs) / ms;
}

/**
 * The median time from an add to its handler.
 * @param {JobQueue} queue @param {number} jobs @param {JobQueue} [producer]
 */
export async function pickupMs(queue, jobs, producer = queue) {
  let onJob = () => {};
  const stop = queue.work(1, () => onJob());
  const pickUp = () =>
    new Promise((resolve, reject) => {
      onJob = () => resolve(null);
      producer.add(DATA).catch(reject);
    });
  const times = [];
  while (times.length < jobs) times.push(await sleep(20).then(() => timeMs(pickUp)));
  await stop();
  return median(times);
}
