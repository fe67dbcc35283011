import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { newDirectory } from './harness/clean-up.js';
import { connect, NO_QUOTA, startCluster } from './harness/clusters.js';
import { expectCount, print } from './harness/figures.js';
import { repeat } from './harness/loops.js';
import { count, define } from './harness/options.js';

/** @import { Clerk, Cluster } from './harness/clusters.js' */

/** Lets a command report its own use of the machine as it exits. */
const REPORT = `data:text/javascript,process.on('exit', () => {
  console.log(JSON.stringify(process.resourceUsage()));
});`;

export const benchmark = define({
  title: 'An export, imported into an empty cluster',
  method: `
The commands run as processes, with JSON Lines. Each value has 100 bytes and is different, and
every tenth is not text. A clerk then compares all keys and values of both clusters.`,
  options: {
    keys: count('keys', { full: 1_000_000, short: 500 }),
    members: count('members of each cluster', { full: 3, short: 1 }),
  },
  async run({ keys, members }) {
    const source = await startCluster({ size: members, flags: NO_QUOTA });
    const original = await connect(source);
    await repeat({ outstanding: 8, calls: Math.ceil(keys / 100) }, (txn) => {
      const length = Math.min(100, keys - 100 * txn);
      return original.txn({ success: Array.from({ length }, (_, n) => putOf(100 * txn + n)) });
    });
    const file = join(newDirectory(), 'all.jsonl');
    await measure('export', source, ['export', '', file]);
    print('the file, MiB', statSync(file).size / 1_024 ** 2);
    const target = await startCluster({ size: members, flags: NO_QUOTA });
    await measure('import', target, ['import', file]);
    const got = await compare(original, await connect(target));
    expectCount('equal keys', { got, wanted: keys });
    print('equal keys and values', got);
    await measure('import again', target, ['import', file]);
  },
});

/** @param {number} n */
function putOf(n) {
  const value = Buffer.alloc(100, `{"n":${n}}`);
  if (n % 10 === 0) value[0] = 0xff;
  return { put: `user/${String(n).padStart(9, '0')}`, value };
}

/** @param {string} label @param {Cluster} cluster @param {string[]} words */
async function measure(label, { dist, urls }, words) {
  const startMs = performance.now();
  const args = ['--import', REPORT, join(dist, 'cli/main.js'), ...words];
  const env = { QUORATE_ENDPOINTS: urls.join() };
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  if (code !== 0) throw new Error(`${label} ended with exit code ${code}`);
  const { userCPUTime, systemCPUTime, maxRSS } = JSON.parse(output.slice(output.indexOf('{')));
  print(`${label}, s`, (performance.now() - startMs) / 1_000);
  print(`${label}: the command's CPU time, s`, (userCPUTime + systemCPUTime) / 1e6);
  print(`${label}: its peak memory, MiB`, maxRSS / 1_024);
}

/** Returns the number of keys, if all are equal. @param {Clerk} original @param {Clerk} copy */
async function compare(original, copy) {
  const copies = copy.scan({ prefix: '' }, { as: 'bytes' });
  let equal = 0;
  for await (const { key, value } of original.scan({ prefix: '' }, { as: 'bytes' })) {
    const other = (await copies.next()).value;
    if (!other || Buffer.compare(key, other.key) || Buffer.compare(value, other.value)) {
      throw new Error(`the clusters differ at ${Buffer.from(key)}`);
    }
    equal++;
  }
  if (!(await copies.next()).done) throw new Error('the copy has more keys');
  return equal;
}
