/** Scenes in which the stored data grow. */
import { memberOf } from '../harness/clusters.js';
import { post } from '../harness/etcd-api.js';
import { repeat, scatter, sleep } from '../harness/loops.js';
import { cost, costOfCall, meter, row } from './meter.js';
import {
  DATA,
  drain,
  fill,
  HOUR_MS,
  inTurn,
  oneByOne,
  processes,
  queueOf,
  startAndStop,
  stocked,
  withWorker,
  withWorkers,
} from './scene.js';

/**
 * @import { JobHandler, JobRun, Queue } from '../../src/recipes/index.ts'
 * @import { Scene } from './scene.js'
 */

/** @type {Record<string, (scene: Scene) => Promise<void>>} */
export const STORED = {
  async groups(scene) {
    /** @param {{ count: number, groups: number }} sizes */
    const grouped = ({ count, groups }, jobs = queueOf(scene)) =>
      cost(count, async () => {
        await fill(jobs, count, (n) => ({ group: `g${n % groups}` }));
        await drain(jobs, count);
      });
    await row('a job, by groups', [100, 1_000], (groups) => grouped({ count: 2_000, groups }));
    await row('a job, by the length of each of 100 groups', [10, 100], (length) =>
      grouped({ count: 100 * length, groups: 100 }),
    );
  },

  async checkpoints(scene) {
    /** @param {number} total @param {(run: JobRun, name: string) => Promise<unknown>} step */
    const steps = (total, step) => (/** @type {number} */ calls) => {
      /** @type {JobHandler} */
      const handler = (_, run) => repeat({ calls }, (n) => step(run, `s${n}`));
      return withWorkers(scene, 1, { handler }, (jobs, workers) =>
        cost(total, () => Promise.all([fill(jobs, total / calls), workers.until(total / calls)])),
      );
    };
    const values = steps(1_000, (run, name) => run.step(name, () => DATA));
    const sleeps = steps(100, (run, name) => run.sleep(name, 40));
    await row('a step, by steps in a job', [100, 1_000], values);
    await row('a sleep, by sleeps in a job', [10, 100], sleeps, { mayGrow: true });
  },

  async delayed(scene) {
    const each = await stocked(scene, 'jobs that are due later', (jobs, size) =>
      fill(jobs, size, (n) => ({ delayMs: HOUR_MS + scatter(n, HOUR_MS) })),
    );
    await each('a delayed job', (jobs) => withWorker(jobs, oneByOne({ delayMs: 20 })));
    await row('a job that sleeps once, by such jobs', [200, 2_000], async (size) => {
      const jobs = queueOf(scene);
      await fill(jobs, size);
      return cost(size, () => drain(jobs, size, { handler: (_, run) => run.sleep('s', 500) }));
    });
  },

  async backlog(scene) {
    const each = await stocked(scene, 'backlog', (jobs, size) =>
      fill(jobs, size, (n) => ({ id: `j${scatter(n, size)}` })),
    );
    await each('counts()', (jobs) => costOfCall(50, () => jobs.counts()));
    await each("list('ready')", (jobs) => costOfCall(20, () => jobs.list('ready')));
    await each('inspect()', (jobs) => costOfCall(50, (n) => jobs.inspect(`j${n}`)));
    await each("the dashboard's page of jobs", (_, name) => costOfPage(scene, name, 'ready'));
    await each("a worker's start and stop", startAndStop);
    await each('a job', (jobs) => cost(500, () => drain(jobs, 500)));
    await each("100 jobs of list('done')", (jobs) => cost(1, () => listDone(jobs)), {
      mayGrow: true,
    });
  },

  async 'many-backlogs'(scene) {
    // A member caches the counts of 64 spans.
    const sizes = [10, 100];
    const length = Math.ceil(inTurn(scene.stocks, 1) / 100);
    for (const calls of sizes) {
      const clerk = scene.clerk.within(`${calls}/`);
      await repeat({ calls }, () => fill(queueOf({ ...scene, clerk }), length));
    }
    await row("a queue in the dashboard's list, by queues with a backlog", sizes, (size) => {
      const list = () => askDashboard(scene, 'Queues', { key: btoa(`${size}/`) });
      return cost(500, () => repeat({ calls: 500 / size }, list));
    });
  },

  async healing(scene) {
    /** A worker searches a small queue for damage 30 s after a change. @param {number} size */
    const measure = async (size, jobs = queueOf(scene)) => {
      await fill(jobs, size, () => ({ delayMs: HOUR_MS }));
      return withWorker(jobs, () => cost(1, () => Promise.all([jobs.add(DATA), sleep(35_000)])));
    };
    await row('35 s with one job, by delayed jobs', [2_000, 20_000], measure, { isSlow: true });
  },

  async 'used-queue'(scene) {
    /** @param {Queue} jobs @param {number} count */
    const use = (jobs, count) => fill(jobs, count).then(() => drain(jobs, count));
    const each = await stocked(scene, 'earlier jobs that are not compacted', use);
    const other = inTurn(await processes(scene, 1), 0);
    await each('a job of a burst', (jobs) => cost(500, () => use(jobs, 500)));
    await each('a single job', (jobs) => withWorker(jobs, oneByOne()));
    await each('summary() beside writes', (jobs) =>
      cost(30, async () => {
        const during = repeat({ calls: 30 }, () => jobs.summary());
        const { calls } = await repeat({ during }, () => other.put('noise', ''));
        meter.requests -= calls;
      }),
    );
    await each("the dashboard's page of jobs", (_, name) => costOfPage(scene, name, 'running'));
  },

  async 'oldest-key'({ cluster, clerk, stocks }) {
    const { url } = memberOf(cluster, 0);
    for (const calls of stocks)
      await repeat({ calls, outstanding: 500 }, (n) => clerk.put(`${calls}/${n}`, DATA));
    await row("taking the oldest key through etcd's API, by keys", stocks, (size) => {
      const span = { key: btoa(`${size}/`), range_end: btoa(`${size}0`) };
      const oldest = { ...span, limit: 1, sort_target: 'CREATE', sort_order: 'ASCEND' };
      return costOfCall(50, async () => {
        const { kvs } = await post(url, 'kv/range', oldest);
        await post(url, 'kv/deleterange', { key: kvs[0].key });
      });
    });
  },

  async 'used-lock'({ clerk, stocks }) {
    // Real uses would take minutes. These leave the same deleted keys.
    for (const size of stocks) {
      await repeat({ calls: Math.ceil(size / 100), outstanding: 4 }, async () => {
        const keys = Array.from({ length: 100 }, () => `${size}/${crypto.randomUUID().slice(-12)}`);
        await clerk.txn({ success: keys.map((put) => ({ put, value: '' })) });
        await clerk.txn({ success: keys.map((key) => ({ delete: key })) });
      });
    }
    for (const callers of [1, 5]) {
      await row(`a lock for ${callers}, by earlier uses that are not compacted`, stocks, (size) =>
        costOfCall(200, async () => (await clerk.lock(`${size}`)).release(), callers),
      );
    }
  },
};

/** @param {Queue} jobs */
async function listDone(jobs) {
  let page = await jobs.list('done');
  for (let found = page.jobs.length; found < 100 && page.next !== null; found += page.jobs.length)
    page = await jobs.list('done', { after: page.next });
}

/** @param {Scene} scene @param {string} name @param {string} state */
function costOfPage(scene, name, state) {
  const request = { key: '', name, state, hasValues: true };
  return costOfCall(20, () => askDashboard(scene, 'Jobs', request));
}

/** @param {Scene} scene @param {string} method @param {object} request */
async function askDashboard({ cluster }, method, request) {
  const answer = await fetch(`${cluster.urls[0]}/dashboard/api/${method}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(request),
  });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${method}: ${text}`);
}
