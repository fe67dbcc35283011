/**
 * Measures puts and gets of one clerk on three members, with 1, 100 and 1,000 calls outstanding.
 * It uses 10,000 keys of 16 bytes and values of 128 bytes.
 *
 *   npm run bench -- clerk [--seconds 5] [--dist PATH]
 */
import { parseArgs } from 'node:util';
import { newDirectory } from './clean-up.js';
import { startQuorate } from './clusters.js';
import { clerkLoad } from './measure.js';
import { countOf, distOf } from './usage.js';

/** @param {string[]} argv @returns {Promise<number>} the exit code */
export async function benchClerk(argv) {
  const { values } = parseArgs({
    args: argv,
    options: { seconds: { type: 'string', default: '5' }, dist: { type: 'string' } },
  });
  const seconds = countOf('--seconds', values.seconds);
  const dist = distOf(values.dist);
  const cluster = await startQuorate(newDirectory(), dist);
  const options = { endpoints: cluster.urls };
  for (const call of ['put', 'get']) {
    for (const outstanding of [1, 100, 1_000]) {
      const result = await clerkLoad({ dist, options, call, measured: { outstanding, seconds } });
      const label = `${call}, ${outstanding} outstanding`.padEnd(24);
      const rate = Math.round(result.perSecond).toLocaleString('en').padStart(8);
      const latency = `median ${result.medianMs.toFixed(2)} ms   p99 ${result.p99Ms.toFixed(2)} ms`;
      console.log(`${label}${rate} per s   ${latency}`);
    }
  }
  await cluster.close();
  return 0;
}
