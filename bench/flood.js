/*
 * Measures how a flooding user affects another user's puts, with and without a limit on the first.
 *
 *   npm run bench -- flood                  about five minutes
 *   npm run bench -- flood --short          a smoke run without a goal
 *
 * The calm user sends a put every few milliseconds. The busy user keeps 1,000 puts outstanding,
 * through a clerk or through etcd's API at all members. The order rotates from round to round, so
 * that periodic work affects all alike. A first round meets cold code, and has no goal. Floods
 * without a limit run last, because the members clean up after them.
 * The results are ratios of the 99th percentiles: of all puts together, and the median of the
 * rounds. Both have to meet the goal, because a single stall can decide the first.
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
import { AUTHENTICATE_REQUEST, AUTHENTICATE_RESPONSE } from '../dist/api/etcd/auth.js';
import { PUT_REQUEST } from '../dist/api/etcd/kv.js';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk, changeAccess, Login, limitUser } from '../dist/client/index.js';
import { median } from './measure.js';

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
  const [rounds, seconds] = values.short ? [1, 1] : [12, 5];
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-flood-'));
  const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const cluster = await ProcessCluster.start({
    command: [process.execPath, main, 'serve'],
    directory,
  });
  let busyClerk;
  try {
    const { endpoints } = cluster;
    const root = await addUsers(endpoints);
    busyClerk = fork(fileURLToPath(import.meta.url), endpoints);
    await once(busyClerk, 'message');
    const calm = await Clerk.connect({ endpoints, auth: { user: 'calm', password: PASSWORD } });
    await measure(calm, 2 * seconds, histogram());
    const bench = { calm, busyClerk, endpoints, seconds };
    await limitUser(root, 'busy', { requestsPerSecond: LIMIT_PER_SECOND });
    const cold = await runPhases(LIMITED, 1, bench);
    const limited = await runPhases(LIMITED, rounds, bench);
    await limitUser(root, 'busy', { requestsPerSecond: null });
    const unlimited = await runPhases(UNLIMITED, 1, bench);
    await calm.close();
    reportCold(cold);
    return report(limited, unlimited) || values.short ? 0 : 1;
  } finally {
    busyClerk?.kill();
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

async function runPhases(phases, rounds, bench) {
  const results = phases.map((phase) => ({ ...phase, all: histogram(), p99s: [], perSecond: 0 }));
  for (let round = 0; round < rounds; round++) {
    const first = round % results.length;
    for (const result of [...results.slice(first), ...results.slice(0, first)]) {
      const running = await result.flood?.(bench);
      await sleep(WARM_UP_MS);
      const latencies = histogram();
      await measure(bench.calm, bench.seconds, latencies);
      result.all.add(latencies);
      result.p99s.push(latencies.getValueAtPercentile(99));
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

function reportCold([alone, ...flooded]) {
  for (const { name, p99s } of flooded) {
    const ratio = (p99s[0] / alone.p99s[0]).toFixed(2);
    console.log(`flood  ${name.padEnd(32)} first round, on cold code: ${ratio} × alone`);
  }
}

function report(limited, unlimited) {
  const [alone] = limited;
  const ms = ({ all }, percentile) => all.getValueAtPercentile(percentile) / 1000;
  const ratiosOf = (result) => [
    ms(result, 99) / ms(alone, 99),
    median(result.p99s) / median(alone.p99s),
  ];
  for (const result of [...limited, ...unlimited]) {
    const figures = `median ${ms(result, 50).toFixed(2)} ms   p99 ${ms(result, 99).toFixed(2)} ms`;
    const [ofAll, ofRounds] = ratiosOf(result).map((ratio) => ratio.toFixed(2));
    const goal = limited.includes(result) ? `, ${ofRounds} × by rounds (goal: ≤ ${GOAL})` : '';
    const beside = `   ${ofAll} × alone${goal}   ${Math.round(result.perSecond)} busy puts/s`;
    console.log(`flood  ${result.name.padEnd(32)} ${figures}${result.flood ? beside : ''}`);
    const rounds = result.p99s.map((us) => (us / 1000).toFixed(1).padStart(5));
    if (rounds.length > 1) console.log(`         p99 of each round, ms: ${rounds.join(' ')}`);
  }
  return limited.flatMap(ratiosOf).every((ratio) => ratio <= GOAL);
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

/**
 * One process serves all rounds. A new one would compile its code on the members' cores.
 * @param {{ busyClerk: import('node:child_process').ChildProcess, seconds: number }} bench
 * @returns {Flood}
 */
function clerkFlood({ busyClerk, seconds }) {
  busyClerk.send(seconds);
  const perSecond = new Promise((resolve, reject) => {
    const onExit = (code) => reject(new Error(`the busy clerk has exited with ${code}`));
    busyClerk.once('exit', onExit).once('message', (rate) => {
      busyClerk.off('exit', onExit);
      resolve(rate);
    });
  });
  return { perSecond };
}

/** @param {Clerk} clerk @param {number} seconds @returns {Promise<number>} puts per second */
async function runClerk(clerk, seconds) {
  let done = 0;
  let isOver = false;
  const workers = Array.from({ length: OUTSTANDING }, async (_, id) => {
    for (; !isOver; done++) await clerk.put(`busy ${id}`, VALUE);
  });
  await sleep(WARM_UP_MS);
  const before = done;
  await sleep(seconds * 1000);
  isOver = true;
  const perSecond = (done - before) / seconds;
  await Promise.all(workers);
  return perSecond;
}

/**
 * Uses raw-load.js, which ignores refusals. With grpc-js, the client itself would fill a core.
 * @param {{ endpoints: string[], seconds: number }} bench @returns {Promise<Flood>}
 */
async function etcdFlood({ endpoints, seconds }) {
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
  const auth = { user: 'busy', password: PASSWORD };
  const endpoints = process.argv.slice(2);
  const clerk = await Clerk.connect({ endpoints, auth, requestTimeoutMs: 60_000 });
  process.on('message', async (seconds) => process.send(await runClerk(clerk, seconds)));
  process.on('disconnect', () => process.exit());
  process.send('ready');
}
