/** Loads a cluster through one Clerk. It takes a Load and prints rate and latency, as JSON. */
import { importFrom } from './clusters.js';
import { median, p99 } from './measure.js';

/**
 * @typedef {object} Phase It ends after `calls` or after `seconds`.
 * @property {number} outstanding
 * @property {number} [calls]
 * @property {number} [seconds]
 *
 * @typedef {object} Load
 * @property {string} dist
 * @property {{ endpoints: string[], store?: string }} options for `Clerk.connect`
 * @property {'append' | 'put' | 'get'} call
 * @property {Phase} [warmUp]
 * @property {Phase} measured
 */

/** Only this many workers record latencies, because reading the clock slows the load. */
const TIMED_WORKERS = 50;
const KEYS = Array.from({ length: 10_000 }, (_, n) => `key-${String(n).padStart(12, '0')}`);
const VALUE = new Uint8Array(128).fill(118);

/** @type {Load} */
const load = JSON.parse(process.argv[2]);
const { Clerk } = await importFrom(load.dist, 'client');
const clerk = await Clerk.connect({ ...load.options, requestTimeoutMs: 60_000 });
const call = {
  append: (n, worker) => clerk.append(`appended-${process.pid}-${worker}`, `x ${n} y`),
  put: (n) => clerk.put(KEYS[n % KEYS.length], VALUE),
  get: (n) => clerk.get(KEYS[n % KEYS.length], { as: 'bytes' }),
}[load.call];
if (load.warmUp !== undefined) await run(load.warmUp);
console.log(JSON.stringify(await run(load.measured)));
await clerk.close();

/** @param {Phase} phase */
async function run({ outstanding, calls, seconds }) {
  const latenciesMs = [];
  const stride = Math.ceil(outstanding / TIMED_WORKERS);
  let started = 0;
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  if (seconds !== undefined) setTimeout(end, seconds * 1_000);
  const work = async (worker) => {
    while (!isOver && started !== calls) {
      const sentMs = worker % stride === 0 ? performance.now() : null;
      await call(started++, worker);
      if (sentMs !== null) latenciesMs.push(performance.now() - sentMs);
    }
  };
  const startMs = performance.now();
  await Promise.all(Array.from({ length: outstanding }, (_, worker) => work(worker)));
  const perSecond = (1_000 * started) / (performance.now() - startMs);
  return { perSecond, medianMs: median(latenciesMs), p99Ms: p99(latenciesMs) };
}
