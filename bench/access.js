/**
 * Measures the cost of access control by comparing puts with and without login. Needs h2load
 * (Debian: nghttp2-client) and Linux.
 *
 *   npm run bench -- access
 *   npm run bench -- access --get                  linearizable gets
 *   npm run bench -- access --rounds 4 --calls 30000
 *
 * Two clusters of three members run at the same time. Their leaders get the same calls in turn,
 * 1,000 outstanding. The user may write a range of keys. The ratio compares all members' CPU time
 * per call, which a busy machine disturbs less than the call rate.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { processorUs } from './builds.js';
import { isInstalled, leaderOf, revisionOf, startQuorate } from './clusters.js';
import { CALLS, h2load, LOADS } from './wire.js';

/** Calls with login divided by calls without, for equal CPU time. */
const GOAL = 0.9;
/** Calls sent to each cluster before measuring. */
const WARM_UP_CALLS = 60_000;

/** Resolves with an exit code: 0 if the goal was met, 2 when something is missing. */
export async function benchAccess(argv) {
  const { values } = parseArgs({
    args: argv,
    options: {
      get: { type: 'boolean', default: false },
      rounds: { type: 'string', default: '8' },
      calls: { type: 'string', default: '60000' },
    },
  });
  if (!isInstalled('h2load')) {
    console.error('bench access needs h2load in the PATH (Debian: apt-get install nghttp2-client)');
    return 2;
  }
  const dist = fileURLToPath(new URL('../dist', import.meta.url));
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-access-'));
  const call = CALLS.find(({ name }) => name === (values.get ? 'get' : 'put'));
  const bodyPath = join(directory, 'body.bin');
  const [rounds, calls] = [Number(values.rounds), Number(values.calls)];
  const clusters = [];
  try {
    writeFileSync(bodyPath, call.body);
    for (const name of ['without a login', 'with a login']) {
      const system = await startQuorate(join(directory, name), dist);
      clusters.push({ name, ...system, us: 0, ms: 0 });
    }
    const [open, closed] = clusters;
    closed.token = await enable(closed.urls);
    for (const cluster of clusters) await load(cluster, { bodyPath, call, calls: WARM_UP_CALLS });
    for (let round = 0; round < rounds; round++) {
      for (const cluster of round % 2 === 0 ? [open, closed] : [closed, open]) {
        await measure(cluster, { bodyPath, call, calls });
      }
    }
    for (const cluster of clusters) print(cluster, { call, calls: rounds * calls });
    const ratio = open.us / closed.us;
    const isMet = ratio >= GOAL;
    console.log(`ratio ${ratio.toFixed(3)}   goal ${GOAL}: ${isMet ? 'met' : 'missed'}`);
    return isMet ? 0 : 1;
  } finally {
    for (const { close } of clusters) await close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Adds a user who may read and write the key, enables login, and returns the user's token. */
async function enable([url]) {
  const post = async (path, body) => {
    const answer = await fetch(`${url}/v3/auth/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
    return answer.json();
  };
  for (const name of ['root', 'ann']) await post('user/add', { name, password: name });
  await post('role/add', { name: 'writer' });
  const [key, range_end] = ['w', 'x'].map((text) => Buffer.from(text).toString('base64'));
  await post('role/grant', { name: 'writer', perm: { permType: 'READWRITE', key, range_end } });
  await post('user/grant', { user: 'root', role: 'root' });
  await post('user/grant', { user: 'ann', role: 'writer' });
  await post('enable', {});
  return (await post('authenticate', { name: 'ann', password: 'ann' })).token;
}

async function measure(cluster, what) {
  const [before, startMs] = [processorUs(cluster), performance.now()];
  await load(cluster, what);
  cluster.ms += performance.now() - startMs;
  const after = processorUs(cluster);
  cluster.us += after.user + after.system - before.user - before.system;
}

async function load(cluster, { bodyPath, call, calls }) {
  const { path } = call;
  const { token } = cluster;
  const leader = await leaderOf(cluster);
  const before = await revisionOf(leader, token);
  const result = await h2load(leader, { bodyPath, path, load: LOADS.at(-1), calls, token });
  if (result.failed > 0) throw new Error(`${cluster.name}: ${result.failed} calls failed`);
  // h2load counts a refused put as a success.
  const made = (await revisionOf(leader, token)) - before;
  if (call.name === 'put' && made < calls) throw new Error(`${calls} puts made ${made} revisions`);
}

function print({ name, us, ms }, { call, calls }) {
  const rate = Math.round((calls / ms) * 1_000).toLocaleString('en');
  console.log(`${name.padEnd(16)} ${(us / calls).toFixed(1)} µs a ${call.name}   ${rate} per s`);
}
