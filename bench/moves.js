import { loadMoves } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { alternate, expectCount, print, printColumns } from './harness/figures.js';
import { median, repeat, timeMs } from './harness/loops.js';
import { count, define } from './harness/options.js';

/** @import { JobMove, JobRecord, ReadJobs } from '../src/api/index.ts' */

const { MOVES, READ_JOBS, queueResultOf, queueStep } = await loadMoves();
const ROOT = Buffer.from('queue/bench/');
const DATA = Buffer.alloc(100, 'x');
const DAY_MS = 86_400_000;
/** The jobs of one call. */
const BATCH = 50;
/** The stored jobs are in these lists, a quarter each. */
const LISTS = /** @type {const} */ (['ready', 'delayed', 'waiting', 'done']);

export const benchmark = define({
  title: "each move of the state machine's queue, among few and among many jobs",
  method: `
Two single members run at the same time, each with one queue. A quarter each of its jobs is ready,
delayed, waiting in one of 1,000 groups, and done. All ids are random. One clerk makes one call at a
time, and a call moves or reads ${BATCH} jobs. The figures are medians of those calls.`,
  options: {
    few: count('jobs of the small queue', { full: 100, short: 4 }),
    many: count('jobs of the large queue', { full: 1_000_000, short: 400 }),
    calls: count('calls of each kind in a round', { full: 40, short: 1 }),
    rounds: count('rounds', { full: 5, short: 1 }),
  },
  async run({ few, many, calls, rounds }) {
    const [small, large] = [await openQueue(few), await openQueue(many)];
    const figures = await alternate({ rounds, sides: [small, large], warmsUp: true }, (queue) =>
      measure(queue, calls),
    );
    printColumns(`${many.toLocaleString('en')} jobs`, `${few} jobs`);
    for (const call of large.calls)
      print(`${call}, ms`, figures(large, call), { baseline: figures(small, call), goal: '≤ 2 ×' });
  },
});

/** @param {Partial<typeof MOVES.add>} fields */
function added(fields = {}) {
  const id = Buffer.from(crypto.randomUUID());
  return { ...MOVES.add, id, key: id, data: DATA, ...fields };
}

/** @param {Pick<JobRecord, 'id' | 'revision'>} job */
const fenceOf = ({ id, revision }) => ({ id, revision });

/** @param {number} jobs */
async function openQueue(jobs) {
  const clerk = await connect(await startCluster({ size: 1 }));
  const { id: lease } = await clerk.leases.grant({ ttlMs: DAY_MS });
  /** @param {import('../src/api/index.ts').JobsStep | ReadJobs} step */
  const send = async (step) => (await clerk.txn({ success: [queueStep(step)] })).results[0];
  /** @param {JobMove[]} moves */
  const move = async (moves) => {
    const { results } = queueResultOf('jobs', await send({ type: 'jobs', root: ROOT, moves }));
    const got = results.filter(({ outcome }) => ['ok', 'replaced'].includes(outcome)).length;
    expectCount('moves that have run', { got, wanted: moves.length });
    return results.flatMap((result) => result.jobs);
  };
  /** @param {Partial<ReadJobs>} fields */
  const read = async (fields) =>
    queueResultOf('readJobs', await send({ ...READ_JOBS, root: ROOT, ...fields })).jobs;
  const size = Math.min(125, jobs / LISTS.length);
  /** @param {(n: number) => Partial<typeof MOVES.add>} fields */
  const add = (fields) => move(Array.from({ length: size }, (_, n) => added(fields(n))));
  const loop = { calls: Math.ceil(jobs / LISTS.length / size) };
  await repeat(loop, async () => {
    await add(() => ({}));
    const taken = await move([{ ...MOVES.take, lease, slots: size }]);
    await move(taken.map((job) => ({ ...MOVES.end, ...fenceOf(job), keepMs: DAY_MS })));
  });
  await repeat(loop, async (call) => {
    await add(() => ({}));
    await add((n) => ({ dueMs: Date.now() + DAY_MS + n }));
    await add((n) => ({ group: Buffer.from(`${(call * size + n) % 1_000}`) }));
  });
  return { lease, move, read, calls: /** @type {Set<string>} */ (new Set()) };
}

/**
 * Takes batches of jobs through all moves. They have a priority, so the stored jobs stay.
 * @param {Awaited<ReturnType<typeof openQueue>>} queue @param {number} calls
 */
async function measure({ lease, move, read, ...queue }, calls) {
  /** @type {Record<string, number[]>} */
  const times = {};
  /** @type {readonly JobRecord[]} */
  let jobs = [];
  /** @param {string} name @param {() => Promise<readonly JobRecord[]>} call */
  const timed = async (name, call) => {
    queue.calls.add(name);
    const ms = await timeMs(async () => {
      const found = await call();
      if (found.length > 0) jobs = found;
    });
    times[name] = [...(times[name] ?? []), ms];
  };
  /** @param {string} name @param {(job: JobRecord) => JobMove} each */
  const moveAll = (name, each) => timed(name, () => move(jobs.map(each)));
  /** @param {string} name @param {(n: number) => Partial<typeof MOVES.add>} fields */
  const addAll = (name, fields) =>
    timed(name, () =>
      move(Array.from({ length: BATCH }, (_, n) => added({ priority: 1, ...fields(n) }))),
    );
  const take = () => timed('take', () => move([{ ...MOVES.take, lease, slots: BATCH }]));
  /** @param {string} name */
  const complete = (name) => moveAll(name, (job) => ({ ...MOVES.end, ...fenceOf(job) }));
  const [name, dueMs] = [Buffer.from('paid'), Date.now() + DAY_MS];
  await repeat({ calls }, async () => {
    await addAll('add', () => ({}));
    await take();
    await moveAll('report', (job) => ({ ...MOVES.report, ...fenceOf(job), status: DATA }));
    const suspended = { ...MOVES.requeue, priority: 1, dueMs, awaits: [name] };
    await moveAll('suspend', (job) => ({ ...suspended, ...fenceOf(job) }));
    await moveAll('send an event', ({ id }) => ({ ...MOVES.send, id, name, value: DATA }));
    await timed('take with steps', () => move([{ ...MOVES.take, lease, slots: BATCH }]));
    await complete('complete with steps');

    await addAll('add with a key', (n) => ({ deduplication: Buffer.from(`${n}`) }));
    await addAll('replace', (n) => ({ deduplication: Buffer.from(`${n}`), replaces: true }));
    await take();
    await complete('complete');

    const tenant = (/** @type {number} */ n) => ({
      group: Buffer.from(`t${n}`),
      groupConcurrency: 1,
    });
    await addAll('add to a free group', tenant);
    await addAll('add to a busy group', tenant);
    await take();
    await complete('complete, and admit the next');
    await take();
    await timed('read statuses', () => read({ ids: jobs.map(({ id }) => id), statusOnly: true }));
    await moveAll('cancel', (job) => ({ ...MOVES.end, ...fenceOf(job), state: 'removed' }));

    await timed('counts', () => read({}));
    for (const list of LISTS) await timed(`list ${list}`, () => read({ list, limit: BATCH / 2 }));
  });
  return Object.fromEntries(Object.entries(times).map(([call, all]) => [call, median(all)]));
}
