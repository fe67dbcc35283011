/*
 * Workers that take jobs from one queue with `move`, and `scan` at two sizes.
 *
 *   npm run bench -- queue
 *
 * Fifty workers on one queue are compared with fifty that have a queue each.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk } from '../dist/client/index.js';

const WORKERS = 50;
const JOBS = 10_000;
const ROUNDS = 3;

const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-queue-'));
const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
const cluster = await ProcessCluster.start({
  command: [process.execPath, main, 'serve'],
  directory,
});
const options = { endpoints: cluster.endpoints, requestTimeoutMs: 60_000 };
const clerks = await Promise.all(Array.from({ length: WORKERS }, () => Clerk.connect(options)));
try {
  await jobsPerSecond('warm/', 1);
  for (let round = 0; round < ROUNDS; round++) {
    const apart = await jobsPerSecond(`apart${round}/`, WORKERS);
    const shared = await jobsPerSecond(`shared${round}/`, 1);
    const ratio = (shared / apart).toFixed(2);
    console.log(`jobs a second: ${shared} from one queue, ${apart} from ${WORKERS}: ${ratio} ×`);
  }
  for (const keys of [20_000, 200_000]) {
    console.log(`scan of ${keys} keys: ${await scannedPerSecond(keys)} a second`);
  }
} finally {
  await Promise.all(clerks.map((clerk) => clerk.close()));
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
}

/** @param {number} count @param {(n: number) => string} prefixOf */
async function fill(count, prefixOf) {
  for (let from = 0; from < count; from += 2_000) {
    const numbers = Array.from({ length: 2_000 }, (_, n) => from + n);
    await Promise.all(numbers.map((n) => clerks[0].put(`${prefixOf(n)}${1e6 + n}`, 'job')));
  }
}

/** @param {string} name @param {number} queues */
async function jobsPerSecond(name, queues) {
  await fill(JOBS, (n) => `${name}${n % queues}/`);
  const startMs = performance.now();
  let taken = 0;
  await Promise.all(
    clerks.map(async (clerk, n) => {
      const queue = { prefix: `${name}${n % queues}/` };
      while ((await clerk.move(queue, `${name}done/`)).entries.length > 0) taken++;
    }),
  );
  return rateOf({ done: taken, wanted: JOBS, startMs });
}

/** @param {number} keys */
async function scannedPerSecond(keys) {
  const prefix = `scan${keys}/`;
  await fill(keys, () => prefix);
  const startMs = performance.now();
  let seen = 0;
  for await (const _entry of clerks[0].scan({ prefix })) seen++;
  return rateOf({ done: seen, wanted: keys, startMs });
}

/** @param {{ done: number, wanted: number, startMs: number }} work */
function rateOf({ done, wanted, startMs }) {
  if (done !== wanted) throw new Error(`got ${done} keys instead of ${wanted}`);
  return Math.round((1000 * done) / (performance.now() - startMs));
}
