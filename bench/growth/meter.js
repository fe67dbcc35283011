/** Measures one unit of work at several sizes, and judges how its cost grows. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { post } from '../harness/etcd-api.js';
import { format } from '../harness/figures.js';
import { median, repeat, sleep } from '../harness/loops.js';
import { settings } from '../harness/options.js';

/**
 * @typedef {Record<string, number>} Cost
 *
 * @typedef {object} Answer The parts of any answer that have rows.
 * @property {number} [count]
 * @property {unknown[]} [kvs]
 * @property {unknown[]} [events]
 * @property {Answer[]} [results]
 * @property {{ steps: unknown[] }[]} [jobs]
 */

/** The largest ratio between the last two sizes. A figure up to `floor` passes at any ratio. */
const BOUNDS = {
  requests: { ratio: 2.5, floor: 6 },
  KiB: { ratio: 4, floor: 10 },
  'µs of CPU': { ratio: 3, floor: 0 },
  'rows read': { ratio: 1.5, floor: 0 },
  'bytes of history': { ratio: 1.5, floor: 0 },
  'bytes stored': { ratio: 3, floor: 1_000 },
  ms: { ratio: 10, floor: 500 },
};

/** This key marks the start and the end of measured history. */
const MARK = 'mark';

/** The state of the run. `pid` is the member of the present scene. */
export const meter = { requests: 0, rows: 0, pending: 0, pid: 0, rounds: 1, badRows: 0 };

/** Counts the requests of all clerks of this process. No public interface shows their polls. */
export async function countRequests() {
  const { ClerkCore } = await import(pathToFileURL(join(settings.dist, 'client/core.js')).href);
  const count = () => meter.requests++;
  const end = () => meter.pending--;
  /** An empty poll is a cost of time, not of the work. @param {{ events?: unknown[] }} answer */
  const countPoll = ({ events }) => events?.length === 0 || count();
  /** @param {Answer} answer */
  const countRows = ({ count = 0, kvs = [], events = [], results = [], jobs = [] }) => {
    meter.rows += Math.max(count, kvs.length) + events.length;
    for (const { steps } of jobs) meter.rows += 1 + steps.length;
    for (const result of results) countRows(result);
  };
  for (const name of ['write', 'ask', 'poll', 'take']) {
    const inner = ClerkCore.prototype[name];
    ClerkCore.prototype[name] = function (/** @type {unknown[]} */ ...given) {
      const answer = inner.apply(this, given);
      // The clerk's caller gets the error.
      answer.then(
        (/** @type {any} */ got) => countRows(name === 'write' ? got.answer : got),
        () => {},
      );
      if (name === 'poll') answer.then(countPoll, count);
      else if (name !== 'take') {
        count();
        meter.pending++;
        answer.then(end, end);
      }
      return answer;
    };
  }
}

/** Waits until no clerk has anything more to send. */
export async function settle() {
  let seen = -1;
  for (let n = 0; n < 20_000 && (seen !== meter.requests || meter.pending > 0); n++) {
    seen = meter.requests;
    await sleep(15);
  }
}

/** @returns {Cost} */
function totals() {
  /** @param {number} pid */
  const cpuNs = (pid) => Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10);
  const [received, sent] = readFileSync('/proc/self/io', 'utf8').match(/\d+/g) ?? [];
  return {
    requests: meter.requests,
    KiB: (Number(received) + Number(sent)) / 1_024,
    'µs of CPU': (cpuNs(meter.pid) + cpuNs(process.pid)) / 1_000,
  };
}

/** The cost of one of `units`. @param {number} units @param {() => Promise<unknown>} work */
export async function cost(units, work) {
  await settle();
  const before = totals();
  await work();
  await settle();
  return Object.fromEntries(
    Object.entries(totals()).map(([name, total]) => [name, (total - (before[name] ?? 0)) / units]),
  );
}

/**
 * Adds the rows that reads, takes and watches return or count, and the bytes of all changes.
 * @param {import('../harness/clusters.js').Clerk} clerk @param {number} units
 * @param {() => Promise<unknown>} work
 */
export async function costWithRows(clerk, units, work) {
  const { revision } = await clerk.put(MARK, '');
  const before = meter.rows;
  const figures = await cost(units, work);
  const rows = meter.rows - before;
  await clerk.delete(MARK);
  let bytes = 0;
  for await (const { events } of await clerk.watch({ prefix: '' }, { fromRevision: revision })) {
    for (const event of events)
      bytes += (event.type === 'put' ? event.entry.key + event.entry.value : event.key).length;
    if (events.some((event) => event.type === 'delete' && event.key === MARK)) break;
  }
  return { ...figures, 'rows read': rows / units, 'bytes of history': bytes / units };
}

/**
 * Adds the growth of the store. Unlike a watch, it counts only once what versions share.
 * @param {string} url @param {number} units @param {() => Promise<unknown>} work
 */
export async function costWithSpace(url, units, work) {
  const usedBytes = async () => {
    // This flushes. Before that, the size includes rows that were overwritten.
    await post(url, 'maintenance/defragment', {});
    return Number((await post(url, 'maintenance/status', {})).dbSizeInUse);
  };
  const before = await usedBytes();
  const figures = await cost(units, work);
  return { ...figures, 'bytes stored': ((await usedBytes()) - before) / units };
}

/** @param {number} calls @param {(n: number, caller: number) => Promise<unknown>} call */
export function costOfCall(calls, call, outstanding = 1) {
  return cost(calls, () => repeat({ calls, outstanding }, call));
}

/**
 * Prints a row. A smoke run measures only the first size.
 * @param {string} title @param {number[]} all @param {(size: number) => Promise<Cost>} measure
 */
export async function row(title, all, measure, { mayGrow = false, isSlow = false } = {}) {
  if (isSlow && settings.short) return;
  const sizes = settings.short ? all.slice(0, 1) : all;
  /** @type {{ size: number, figures: Cost }[]} */
  const results = [];
  // Round 0 warms up.
  for (let round = isSlow || settings.short ? meter.rounds : 0; round <= meter.rounds; round++) {
    for (const size of round % 2 === 1 ? [...sizes].reverse() : sizes) {
      const figures = await measure(size);
      if (round > 0) results.push({ size, figures });
    }
  }
  let grows = false;
  const cells = Object.entries(BOUNDS).flatMap(([name, { ratio, floor }]) => {
    const medians = sizes.map((size) =>
      median(results.flatMap((each) => (each.size === size ? (each.figures[name] ?? []) : []))),
    );
    const [usual = NaN, large = usual] = medians.slice(-2);
    grows ||= large > usual * ratio && large > floor;
    return Number.isNaN(usual) ? [] : `${medians.map(format).join(' → ')} ${name}`;
  });
  if (grows && !mayGrow) meter.badRows++;
  const verdict = grows ? (mayGrow ? 'grows' : 'BAD') : 'ok';
  console.log(`  ${verdict.padEnd(6)}${title}: ${sizes.map(format).join(' → ')}`);
  console.log(`          ${cells.join('; ')}`);
}
