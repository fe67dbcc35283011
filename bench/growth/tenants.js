/** Scenes in which each tenant has its own limit, schedule or deduplication key. */
import { repeat, scatter, sleep } from '../harness/loops.js';
import { sized } from '../harness/options.js';
import { cost, costOfCall, row } from './meter.js';
import {
  DATA,
  drain,
  fill,
  HOUR_MS,
  newName,
  oneByOne,
  queueOf,
  startAndStop,
  stocked,
  withWorker,
} from './scene.js';

/**
 * @import { Queue, ScheduleSpec } from '../../src/recipes/index.ts'
 * @import { Scene } from './scene.js'
 */

const sizes = () => sized({ full: [1_000, 10_000], short: [200] });

/** @param {number} tenant */
const limited = (tenant) => ({ group: `t${tenant}`, groupConcurrency: 2 });

/** @type {Record<string, (scene: Scene) => Promise<void>>} */
export const TENANTS = {
  async tenants(scene) {
    /** Of each tenant's three jobs, one waits. @param {Queue} jobs @param {number} size */
    const prepare = (jobs, size) => fill(jobs, 3 * size, (n) => limited(Math.floor(n / 3)));
    const each = await stocked(scene, 'tenants with waiting jobs', prepare, sizes());
    await each('an add', (jobs, size) =>
      costOfCall(100, (n) => jobs.add(DATA, limited(scatter(n, Number(size))))),
    );
    await each('summary()', (jobs) => costOfCall(30, () => jobs.summary()));
    await each("a worker's start and stop", startAndStop);
    await each('a job', (jobs) => cost(300, () => drain(jobs, 300)));
    await row('a job that clear() removes, by tenants', sizes(), async (size) => {
      const jobs = queueOf(scene);
      await fill(jobs, size, limited);
      return cost(size, () => jobs.clear(['waiting', 'ready']));
    });
  },

  async 'large-tenant'(scene) {
    /** @param {Queue} jobs @param {number} size */
    const prepare = (jobs, size) => fill(jobs, size, () => limited(0));
    const each = await stocked(scene, "its tenant's backlog", prepare, sizes());
    await each('an add', (jobs) => costOfCall(100, () => jobs.add(DATA, limited(0))));
    await each('a job', (jobs) => cost(100, () => drain(jobs, 100)));
  },

  async schedules(scene) {
    /** @param {Queue} jobs @param {number} size */
    const prepare = (jobs, size) => store(jobs, size, 't', { everyMs: 24 * HOUR_MS });
    const each = await stocked(scene, 'schedules', prepare, sizes());
    let everyMs = 24 * HOUR_MS;
    await each('a change of a schedule', (jobs, size) =>
      costOfCall(100, (n) => jobs.schedule(`t${scatter(n, Number(size))}`, { everyMs: ++everyMs })),
    );
    await each('a page of schedules()', (jobs) => costOfCall(20, () => jobs.schedules()));
    await each("a worker's start and stop", startAndStop);
    await each('a plain job', (jobs) => withWorker(jobs, oneByOne()));
    const idle = () => cost(5, () => sleep(5_000));
    await each("a worker's idle second", (jobs) => withWorker(jobs, idle), { isSlow: true });
    await each('the job of a due schedule', (jobs) => costOfDue(jobs, 100));
    const together = (/** @type {number} */ size) => costOfDue(queueOf(scene), size);
    await row('the same, by schedules that are due together', sizes(), together, { isSlow: true });
  },

  async deduplication(scene) {
    /** @param {string} id */
    const debounced = (id) => ({ deduplication: { id, replace: true }, delayMs: HOUR_MS });
    /** @param {Queue} jobs @param {number} size */
    const prepare = (jobs, size) => fill(jobs, size, (n) => debounced(`t${n}`));
    const each = await stocked(scene, 'deduplication keys', prepare, sizes());
    await each('an add that replaces a job', (jobs, size) =>
      costOfCall(100, (n) => jobs.add(DATA, debounced(`t${scatter(n, Number(size))}`))),
    );
    await each('a job with a new key', (jobs) =>
      withWorker(jobs, oneByOne({ deduplication: { id: newName(), replace: true } })),
    );
  },
};

/** @param {Queue} jobs @param {number} calls @param {string} stem @param {ScheduleSpec} spec */
function store(jobs, calls, stem, spec) {
  return repeat({ calls, outstanding: 200 }, (n) =>
    jobs.schedule(stem + n, { ...spec, data: DATA }),
  );
}

/** The cost of a job, if so many schedules are overdue. @param {Queue} jobs @param {number} count */
async function costOfDue(jobs, count) {
  await store(jobs, count, 'due', { everyMs: 1_000 });
  await sleep(1_000);
  // An overdue time survives a change of the timing. So each schedule adds exactly one job.
  await store(jobs, count, 'due', { everyMs: HOUR_MS });
  return cost(count, () => drain(jobs, count));
}
