/*
 * Measures how a flooding user affects another user's puts, with and without a limit on the first.
 *
 *   npm run bench -- flood                  about two minutes
 *   npm run bench -- flood --short          a smoke run without a goal
 *
 * The calm user sends a put every few milliseconds. The busy user keeps 1,000 puts outstanding. It
 * runs at the lowest priority, as if on another machine. It uses either a clerk, which respects
 * refusals, or etcd's API, ignoring them. Rounds alternate, so background load affects all equally.
 * The result is the ratio of the 99th percentiles.
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { constants, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { build as buildHistogram } from 'hdr-histogram-js';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk, changeAccess, Login, limitUser } from '../dist/client/index.js';

const GOAL = 2;
const LIMIT_PER_SECOND = 500;
const PUT_EVERY_MS = 4;
const OUTSTANDING = 1_000;
const PASSWORD = 'of the bench';
const VALUE = new Uint8Array(128).fill(118);
/** The others begin when the busy user is at full speed. */
const WARM_UP_MS = 1_000;

const PHASES = [
  { name: 'alone', busy: null, isLimited: false },
  { name: 'beside a clerk with a limit', busy: 'clerk', isLimited: true },
  { name: 'beside a clerk without one', busy: 'clerk', isLimited: false },
  { name: "beside etcd's API with a limit", busy: 'etcd', isLimited: true },
  { name: "beside etcd's API without one", busy: 'etcd', isLimited: false },
];

/** Resolves with an exit code: 0 if the goal was met. */
export async function benchFlood(argv) {
  const { values } = parseArgs({
    args: argv,
    options: { short: { type: 'boolean', default: false } },
  });
  const [rounds, seconds] = values.short ? [1, 1] : [4, 5];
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
    const latencies = PHASES.map(histogram);
    for (let round = 0; round < rounds; round++) {
      for (const [at, { busy, isLimited }] of PHASES.entries()) {
        const requestsPerSecond = isLimited ? LIMIT_PER_SECOND : null;
        await limitUser(root, 'busy', { requestsPerSecond });
        const flooder = busy === null ? null : await startFlood(busy, endpoints);
        await measure(calm, seconds, latencies[at]);
        await endFlood(flooder);
      }
    }
    await calm.close();
    return report(latencies) || values.short ? 0 : 1;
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

function report(latencies) {
  const p99 = latencies.map((each) => each.getValueAtPercentile(99) / 1000);
  let isMet = true;
  for (const [at, { name, busy, isLimited }] of PHASES.entries()) {
    const median = latencies[at].getValueAtPercentile(50) / 1000;
    const ratio = p99[at] / p99[0];
    const goal = isLimited ? ` (goal: ≤ ${GOAL})` : '';
    if (isLimited && ratio > GOAL) isMet = false;
    const beside = busy === null ? '' : `   ${ratio.toFixed(2)} × alone${goal}`;
    const figures = `median ${median.toFixed(2)} ms   p99 ${p99[at].toFixed(2)} ms`;
    console.log(`flood  ${name.padEnd(32)} ${figures}${beside}`);
  }
  return isMet;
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

async function startFlood(kind, endpoints) {
  const flooder = fork(fileURLToPath(import.meta.url), [kind, ...endpoints]);
  await once(flooder, 'message');
  await sleep(WARM_UP_MS);
  return flooder;
}

async function endFlood(flooder) {
  if (flooder === null) return;
  const ended = once(flooder, 'exit');
  flooder.kill('SIGKILL');
  await ended;
}

async function flood(kind, endpoints) {
  setPriority(constants.priority.PRIORITY_LOW);
  const auth = { user: 'busy', password: PASSWORD };
  const clerk = await Clerk.connect({ endpoints, auth, requestTimeoutMs: 60_000 });
  const put =
    kind === 'clerk' ? (i) => clerk.put(`busy ${i % 1000}`, VALUE) : await etcdPuts(endpoints);
  process.send('ready');
  const worker = async (id) => {
    for (let i = id; ; i += OUTSTANDING) await put(i);
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, (_, id) => worker(id)));
}

/** Sends gRPC puts to all members in turn and ignores refusals. */
async function etcdPuts(endpoints) {
  const clients = endpoints.map(
    (url) => new Client(new URL(url).host, credentials.createInsecure()),
  );
  const ask = (client, path, fields, metadata) =>
    new Promise((resolve) => {
      const same = (bytes) => bytes;
      client.makeUnaryRequest(path, same, same, messageOf(fields), metadata, (_error, answer) =>
        resolve(answer),
      );
    });
  const login = ['busy', PASSWORD];
  const answer = await ask(clients[0], '/etcdserverpb.Auth/Authenticate', login, new Metadata());
  const metadata = new Metadata();
  // The token is the last field of the answer: 22 characters.
  metadata.set('token', answer.subarray(-22).toString());
  return (i) =>
    ask(clients[i % clients.length], '/etcdserverpb.KV/Put', [`busy ${i % 1000}`, VALUE], metadata);
}

/** A message of short byte strings in fields 1, 2, … */
function messageOf(fields) {
  return Buffer.concat(
    fields.flatMap((field, at) => {
      const bytes = Buffer.from(field);
      const length =
        bytes.length < 128 ? [bytes.length] : [128 | (bytes.length & 127), bytes.length >> 7];
      return [Buffer.from([((at + 1) << 3) | 2, ...length]), bytes];
    }),
  );
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [, , kind, ...endpoints] = process.argv;
  await flood(kind, endpoints);
}
