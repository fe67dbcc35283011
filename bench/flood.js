/*
 * Measures how a flooding user affects another user's puts, with and without a limit on the first.
 *
 *   npm run bench -- flood                  about three minutes
 *   npm run bench -- flood --short          a smoke run without a goal
 *
 * The calm user sends a put every few milliseconds. The busy user keeps 1,000 puts outstanding,
 * through a clerk or through etcd's API at all members. Rounds alternate, so background load affects
 * all equally. Floods without a limit run last, because the members clean up after them.
 * The result is the ratio of the 99th percentiles.
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { Client, credentials } from '@grpc/grpc-js';
import { build as buildHistogram } from 'hdr-histogram-js';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk, changeAccess, Login, limitUser } from '../dist/client/index.js';
import { AUTHENTICATE_REQUEST, AUTHENTICATE_RESPONSE } from '../dist/etcd/messages/auth.js';
import { PUT_REQUEST } from '../dist/etcd/messages/kv.js';

const GOAL = 2;
const LIMIT_PER_SECOND = 500;
const PUT_EVERY_MS = 4;
const OUTSTANDING = 1_000;
const PASSWORD = 'of the bench';
const VALUE = new Uint8Array(128).fill(118);
/** The others begin when the busy user is at full speed. */
const WARM_UP_MS = 1_000;

const LIMITED = [
  { name: 'alone', flood: null },
  { name: 'beside a clerk with a limit', flood: clerkFlood },
  { name: "beside etcd's API with a limit", flood: etcdFlood },
];
const UNLIMITED = [
  { name: 'beside a clerk without one', flood: clerkFlood },
  { name: "beside etcd's API without one", flood: etcdFlood },
];

/** Resolves with an exit code: 0 if the goal was met. */
export async function benchFlood(argv) {
  const { values } = parseArgs({
    args: argv,
    options: { short: { type: 'boolean', default: false } },
  });
  const [rounds, seconds] = values.short ? [1, 1] : [6, 5];
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-flood-'));
  const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const cluster = await ProcessCluster.start({
    command: [process.execPath, main, 'serve'],
    directory,
  });
  try {
    const { endpoints } = cluster;
    const root = await addUsers(endpoints);
    const calm = await Clerk.connect({ endpoints, auth: { user: 'calm', password: PASSWORD } });
    await measure(calm, 2 * seconds, histogram());
    const bench = { calm, endpoints, seconds };
    await limitUser(root, 'busy', { requestsPerSecond: LIMIT_PER_SECOND });
    const limited = await runPhases(LIMITED, rounds, bench);
    await limitUser(root, 'busy', { requestsPerSecond: null });
    const unlimited = await runPhases(UNLIMITED, 1, bench);
    await calm.close();
    return report(limited, unlimited) || values.short ? 0 : 1;
  } finally {
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Access control begins when all members have met. */
async function addUsers(endpoints) {
  const role = 'all';
  const everything = { type: 'readWrite', key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
  for (let tries = 0; ; tries++) {
    try {
      await changeAccess({ endpoints }, { type: 'addRole', name: role });
      break;
    } catch (error) {
      if (tries === 100) throw error;
      await sleep(100);
    }
  }
  await changeAccess({ endpoints }, { type: 'grantPermission', role, permission: everything });
  for (const name of ['calm', 'busy', 'root']) {
    await changeAccess({ endpoints }, { type: 'addUser', name, password: PASSWORD });
    const granted = name === 'root' ? 'root' : role;
    await changeAccess({ endpoints }, { type: 'grantRole', user: name, role: granted });
  }
  await changeAccess({ endpoints }, { type: 'enable' });
  return { endpoints, auth: new Login({ user: 'root', password: PASSWORD }) };
}

async function runPhases(phases, rounds, { calm, endpoints, seconds }) {
  const results = phases.map((phase) => ({ ...phase, latencies: histogram(), perSecond: 0 }));
  for (let round = 0; round < rounds; round++) {
    for (const result of results) {
      const running = await result.flood?.(endpoints, seconds);
      await sleep(WARM_UP_MS);
      await measure(calm, seconds, result.latencies);
      result.perSecond += ((await running?.perSecond) ?? 0) / rounds;
    }
  }
  return results;
}

/** Sends a put every few milliseconds, even while earlier ones are pending. */
async function measure(clerk, seconds, latencies) {
  const puts = [];
  const startMs = performance.now();
  for (let i = 0; i < (seconds * 1000) / PUT_EVERY_MS; i++) {
    await sleep(startMs + i * PUT_EVERY_MS - performance.now());
    const sentMs = performance.now();
    const put = clerk.put(`calm ${i % 1000}`, VALUE);
    puts.push(put.then(() => latencies.recordValue((performance.now() - sentMs) * 1000)));
  }
  await Promise.all(puts);
}

function report(limited, unlimited) {
  const ms = ({ latencies }, percentile) => latencies.getValueAtPercentile(percentile) / 1000;
  const ratioOf = (result) => ms(result, 99) / ms(limited[0], 99);
  for (const result of [...limited, ...unlimited]) {
    const figures = `median ${ms(result, 50).toFixed(2)} ms   p99 ${ms(result, 99).toFixed(2)} ms`;
    const goal = limited.includes(result) ? ` (goal: ≤ ${GOAL})` : '';
    const beside = `   ${ratioOf(result).toFixed(2)} × alone${goal}   ${Math.round(result.perSecond)} busy puts/s`;
    console.log(`flood  ${result.name.padEnd(32)} ${figures}${result.flood ? beside : ''}`);
  }
  return limited.every((result) => ratioOf(result) <= GOAL);
}

/** Latencies in microseconds, up to a minute. */
function histogram() {
  return buildHistogram({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60e6,
    numberOfSignificantValueDigits: 3,
  });
}

// ── the busy user, in a process of its own ──────────────────────────────────────────────────────

/** @typedef {{ perSecond: Promise<number> }} Flood It ends `seconds` after its warm-up. */

/** @param {string[]} endpoints @param {number} seconds @returns {Promise<Flood>} */
async function clerkFlood(endpoints, seconds) {
  const child = fork(fileURLToPath(import.meta.url), [String(seconds), ...endpoints]);
  await once(child, 'message');
  const ended = Promise.all([once(child, 'message'), once(child, 'exit')]);
  return { perSecond: ended.then(([[perSecond]]) => perSecond) };
}

/** @param {string[]} endpoints @param {number} seconds */
async function runClerk(endpoints, seconds) {
  const auth = { user: 'busy', password: PASSWORD };
  const clerk = await Clerk.connect({ endpoints, auth, requestTimeoutMs: 60_000 });
  process.send('ready');
  let done = 0;
  let isOver = false;
  const workers = Array.from({ length: OUTSTANDING }, async (_, id) => {
    for (; !isOver; done++) await clerk.put(`busy ${id}`, VALUE);
  });
  await sleep(WARM_UP_MS);
  const before = done;
  await sleep(seconds * 1000);
  isOver = true;
  process.send((done - before) / seconds);
  await Promise.all(workers);
  await clerk.close();
}

/**
 * Uses raw-load.js, which ignores refusals. With grpc-js, the client itself would fill a core.
 * @param {string[]} endpoints @param {number} seconds @returns {Promise<Flood>}
 */
async function etcdFlood(endpoints, seconds) {
  const put = PUT_REQUEST.encode({ key: Buffer.from('busy ..'), value: VALUE });
  const message = Buffer.from(put);
  const load = {
    path: '/etcdserverpb.KV/Put',
    token: await logIn(endpoints[0]),
    message: message.toString('hex'),
    keys: { at: message.indexOf('..'), count: OUTSTANDING },
    connections: 1,
    streams: Math.ceil(OUTSTANDING / endpoints.length),
    warmUpSeconds: WARM_UP_MS / 1000,
    seconds,
  };
  const program = fileURLToPath(new URL('raw-load.js', import.meta.url));
  const rates = endpoints.map(async (url) => {
    const args = [program, JSON.stringify({ ...load, port: Number(new URL(url).port) })];
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout).perSecond;
  });
  return { perSecond: Promise.all(rates).then((all) => all.reduce((sum, rate) => sum + rate)) };
}

/** @param {string} endpoint @returns {Promise<string>} the busy user's token */
function logIn(endpoint) {
  const client = new Client(new URL(endpoint).host, credentials.createInsecure());
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      '/etcdserverpb.Auth/Authenticate',
      (request) => Buffer.from(AUTHENTICATE_REQUEST.encode(request)),
      (bytes) => AUTHENTICATE_RESPONSE.decode(bytes),
      { name: 'busy', password: PASSWORD },
      (error, answer) => (error ? reject(error) : resolve(answer.token)),
    );
  }).finally(() => client.close());
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [, , seconds, ...endpoints] = process.argv;
  await runClerk(endpoints, Number(seconds));
}
