import { loadRecipes } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { repeat, sleep } from './harness/loops.js';
import { countCpu } from './harness/machine.js';
import { build, count, define, settings, sized, someOf } from './harness/options.js';

/**
 * @typedef {Awaited<ReturnType<typeof open>>} Side
 *
 * @typedef {object} Row
 * @property {number} calls In a round.
 * @property {(side: Side, calls: number) => Promise<unknown>} run
 * @property {Row['run']} [prepare] It is not measured.
 * @property {import('./harness/figures.js').Goal} [goal]
 */

const CALLERS = 50;
const KEYS = 500;
const TEXT = 'x'.repeat(100);

const add = each(({ jobs }, n) => jobs.add({ n, text: TEXT }));

/** @type {Record<string, Row>} */
const ROWS = {
  put: { calls: 15_000, run: each(({ clerk }, n) => clerk.put(`put/${n % KEYS}`, TEXT)) },
  atomically: { calls: 3_000, run: each((side, n) => bump(side, `count/${n % KEYS}`)) },
  'hot-key': { calls: 300, run: each((side) => bump(side, 'hot')), goal: '≤ 35 ×' },
  once: {
    calls: 2_000,
    run: each(({ clerk, once }, n) => once(clerk, `${n}`, () => TEXT)),
    goal: '≤ 5.5 ×',
  },
  lock: {
    calls: 2_000,
    run: each(async ({ clerk }, n) => (await clerk.lock(`lock/${n % KEYS}`)).release()),
    goal: '≤ 9 ×',
  },
  job: { calls: 4_000, prepare: add, run: worked(() => {}) },
  'job-of-1-to-20-ms': {
    calls: 2_000,
    prepare: add,
    run: worked((n) => sleep(1 + ((n * 7) % 20))),
    goal: '≤ 11.5 ×',
  },
};

export const benchmark = define({
  title: "CPU time of an application's calls, in puts",
  method: `
One member and one clerk with ${CALLERS} callers. The figure is the CPU time of both processes. A row
may pay for the flush of the one before it.`,
  options: {
    only: someOf(Object.keys(ROWS)),
    beside: build('a build to compare with'),
    rounds: count('rounds', { full: 5, short: 1 }),
  },
  async run({ only, beside, rounds }) {
    const rows = Object.entries(ROWS).filter(
      ([name]) => name === 'put' || (only?.includes(name) ?? true),
    );
    const ours = await open(settings.dist);
    const others = beside === '' ? [] : [await open(beside)];
    const plan = { rounds, sides: [ours, ...others], warmsUp: true };
    const figures = await alternate(plan, async (side) => {
      /** @type {Record<string, number>} */
      const costs = {};
      for (const [name, row] of rows) costs[name] = await costUs(side, row);
      return costs;
    });
    printColumns('µs a call', 'µs a put');
    for (const [name, { goal }] of rows)
      print(name, figures(ours, name), { baseline: figures(ours, 'put'), goal });
    for (const other of others) {
      printColumns('µs a call', 'the other build');
      for (const [name] of rows)
        print(name, figures(ours, name), { baseline: figures(other, name) });
    }
  },
});

/** @param {string} dist */
async function open(dist) {
  const cluster = await startCluster({ size: 1, dist });
  const clerk = await connect(cluster);
  const { once, queue } = await loadRecipes(dist);
  return { cluster, clerk, once, jobs: queue(clerk, 'calls') };
}

/** @param {Side} side @param {Row} row */
async function costUs(side, row) {
  const calls = sized({ full: row.calls, short: 20 });
  await row.prepare?.(side, calls);
  const [members, before] = [countCpu(side.cluster.members), process.cpuUsage()];
  await row.run(side, calls);
  const { user, system } = process.cpuUsage(before);
  return (user + system + 1_000 * members().cpuMs) / calls;
}

/** @param {(side: Side, n: number) => Promise<unknown>} call @returns {Row['run']} */
function each(call) {
  let next = 0;
  return (side, calls) => repeat({ calls, outstanding: CALLERS }, () => call(side, next++));
}

/** @param {(n: number) => unknown} handle @returns {Row['run']} */
function worked(handle) {
  return ({ jobs }, calls) => {
    const stop = new AbortController();
    let runs = 0;
    const handler = () => {
      if (++runs === calls) stop.abort();
      return handle(runs);
    };
    return jobs.work(handler, { concurrency: CALLERS, signal: stop.signal });
  };
}

/** @param {Side} side @param {string} key */
function bump({ clerk }, key) {
  return clerk.atomically(async (tx) =>
    tx.put(key, `${Number(await tx.get(key)) + 1}`.padEnd(TEXT.length)),
  );
}
