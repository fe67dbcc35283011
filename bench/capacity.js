import { drain } from './growth/scene.js';
import { loadRecipes } from './harness/build.js';
import { closeCluster, connect, memberOf, startCluster } from './harness/clusters.js';
import { post } from './harness/etcd-api.js';
import { format } from './harness/figures.js';
import { repeat, sleep, until } from './harness/loops.js';
import { countCpu } from './harness/machine.js';
import { count, define, sized } from './harness/options.js';

/**
 * @import { JobHandler } from '../src/recipes/index.ts'
 * @typedef {{ bytes: number, groups?: number, handler?: JobHandler, share?: number }} Kind
 * @typedef {Awaited<ReturnType<typeof measure>>} Figures
 */

const QUOTA_BYTES = 2 * 1024 ** 3;
/** The leader compacts the older half at 80 % of the quota, so this share always stays. */
const KEPT_SHARE = 0.4;
const ROW = 'x'.repeat(100);

/** @type {Record<string, Kind>} */
const KINDS = {
  '100 bytes': { bytes: 100 },
  '2 KiB': { bytes: 2_048 },
  '2 KiB, `tx`': {
    bytes: 2_048,
    async handler({ id }, { tx }) {
      const key = `row/${id.slice(-2)}`;
      await tx.get(key);
      tx.put(key, ROW);
    },
  },
  '2 KiB, group': { bytes: 2_048, groups: 200 },
  '2 KiB, 5 steps': {
    bytes: 2_048,
    share: 0.4,
    async handler(_, { step }) {
      for (let n = 0; n < 5; n++) await step(`step-${n}`, () => ROW);
    },
  },
};

/** @type {Record<string, (figures: Figures) => number>} */
const ROWS = {
  'bytes while it waits': ({ waiting }) => waiting,
  'bytes of history': ({ history }) => history,
  'bytes when done, for `keepMs`': ({ done }) => done,
  "ms of the member's CPU": ({ memberMs }) => memberMs,
  "ms of the application's CPU": ({ clientMs }) => clientMs,
  'largest backlog': ({ waiting }) => QUOTA_BYTES / waiting,
  'minutes of history at 100 jobs a second': ({ history }) =>
    (KEPT_SHARE * QUOTA_BYTES) / history / 100 / 60,
};

export const benchmark = define({
  title: 'bytes and CPU time of a job, and how many jobs the default quota holds',
  method: `
Each kind of job has a new member, which warms up first. One process adds a backlog, and then works
on it with 50 handlers. Bytes are the growth of the state's pages. CPU time covers add, run and
compaction. The last two rows are computed from the bytes. The output is the manual's table.`,
  options: { jobs: count('jobs of each kind', { full: 3_000, short: 50 }) },
  async run({ jobs }) {
    const all = [];
    for (const kind of Object.values(KINDS))
      all.push(await measure(kind, Math.ceil(jobs * (kind.share ?? 1))));
    console.log(`| one job with | ${Object.keys(KINDS).join(' | ')} |`);
    console.log(`|---|${'---|'.repeat(all.length)}`);
    for (const [name, figureOf] of Object.entries(ROWS)) {
      const cells = all.map((figures) => format(Number(figureOf(figures).toPrecision(2))));
      console.log(`| ${name} | ${cells.join(' | ')} |`);
    }
  },
});

/** The figures for one job. @param {Kind} kind @param {number} calls */
async function measure({ bytes, groups, handler = () => {} }, calls) {
  const cluster = await startCluster({ size: 1 });
  const [clerk, { url }] = [await connect(cluster), memberOf(cluster, 0)];
  const jobs = (await loadRecipes(cluster.dist)).queue(clerk, 'orders');
  const data = 'x'.repeat(bytes);
  const add = () =>
    repeat({ calls, outstanding: 500 }, (n) =>
      jobs.add(data, groups ? { group: `${n % groups}` } : {}),
    );
  const mark = async () => (await clerk.put('mark', '')).revision;
  await add();
  await drain(jobs, calls, { handler });
  const before = await sizeAfterCompaction(url, await mark());
  const marks = { first: await mark(), second: await mark() };
  const [memberCpu, ownCpu] = [countCpu(cluster.members), process.cpuUsage()];
  await add();
  const waiting = await sizeAfterCompaction(url, marks.first);
  await drain(jobs, calls, { handler });
  const { user, system } = process.cpuUsage(ownCpu);
  const history = await sizeAfterCompaction(url, marks.second);
  const done = await sizeAfterCompaction(url, await mark());
  const { cpuMs } = memberCpu();
  await closeCluster(cluster);
  return {
    waiting: (waiting - before) / calls,
    history: (history - before) / calls,
    done: (done - before) / calls,
    memberMs: cpuMs / calls,
    clientMs: (user + system) / 1_000 / calls,
  };
}

/**
 * Sizes are exact only after a flush, which follows each compaction.
 * @param {string} url @param {number} revision
 */
async function sizeAfterCompaction(url, revision) {
  await post(url, 'kv/compaction', { revision, physical: true });
  let bytes = 0;
  await until('a steady size', async () => {
    const last = bytes;
    await sleep(sized({ full: 500, short: 1 }));
    bytes = Number((await post(url, 'maintenance/status', {})).dbSizeInUse);
    return bytes === last;
  });
  return bytes;
}
