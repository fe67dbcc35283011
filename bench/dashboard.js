/*
 * Measures how much 100 viewers of the leader's dashboard delay puts.
 *
 *   npm run bench -- dashboard             1,000,000 keys and 10,000 sessions
 *   npm run bench -- dashboard --short     a tenth of them, and no verdict
 *   --rounds N (16), --outstanding N (100), --viewers N (100; 0 shows the noise)
 *
 * Phases with and without viewers alternate on one cluster. The viewers are a process of their own,
 * and make the page's requests without rendering. They are spread evenly over its seven views.
 * Each viewer of the keys also searches for a random prefix every three seconds.
 */
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { connect } from 'node:http2';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build as buildHistogram } from 'hdr-histogram-js';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk } from '../dist/client/index.js';
import { bytes, int, MessageType } from '../dist/lib/index.js';

const GOAL = 1.1;
const PHASE_MS = 2_000;
/** Lets the member merge equal views, or notice that the viewers have left. */
const SETTLE_MS = 1_000;
const HOUR_MS = 3_600_000;
const OPEN_SESSION = new MessageType('OpenSession', {
  name: bytes(1),
  nonce: bytes(2),
  ttlMs: int(3),
});
const VIEWS = [
  { type: 'cluster' },
  { type: 'cluster', searches: true },
  { type: 'watch', key: btoa('load/1'), from: null },
  { type: 'leases', key: '', from: '0' },
  { type: 'locks', key: '' },
  { type: 'sessions', key: '', from: '0' },
  { type: 'activity', afterMs: {} },
];

if (process.argv[2] === 'viewers') actAsViewers();

/** @param {string[]} args @returns {Promise<number>} the exit code */
export async function benchDashboard(args) {
  const { values } = parseArgs({
    args,
    options: {
      short: { type: 'boolean', default: false },
      rounds: { type: 'string' },
      outstanding: { type: 'string', default: '100' },
      viewers: { type: 'string', default: '100' },
    },
  });
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-page-'));
  const program = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const cluster = await ProcessCluster.start({
    command: [process.execPath, program, 'serve'],
    directory,
  });
  const viewers = fork(fileURLToPath(import.meta.url), ['viewers']);
  const clerk = await Clerk.connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 });
  const leaderUrl = async () => (await clerk.status()).leader.clientUrls[0];
  let exitCode = 0;
  try {
    const keys = values.short ? 100_000 : 1_000_000;
    await openSessions(await leaderUrl(), keys / 100);
    await fill(clerk, keys);
    console.log(`${keys} keys, ${(await clerk.status()).sessions} sessions, 200 leases, 20 locks`);
    const setViewers = async (count) => {
      viewers.send({ url: await leaderUrl(), count });
      return (await once(viewers, 'message', { signal: AbortSignal.timeout(30_000) }))[0];
    };
    for (const outstanding of values.outstanding.split(',').map(Number)) {
      const rounds = Number(values.rounds ?? (values.short ? 2 : 16));
      const ratio = await compare({
        clerk,
        setViewers,
        rounds,
        outstanding,
        viewers: Number(values.viewers),
      });
      const verdict = values.short ? 'not judged' : ratio <= GOAL ? 'met' : 'missed';
      console.log(`p99 ratio ${ratio.toFixed(3)}   goal ${GOAL}: ${verdict}`);
      if (verdict === 'missed') exitCode = 1;
    }
    const { lines, seconds, searchesMs } = await setViewers(0);
    const median = searchesMs.sort((a, b) => a - b)[searchesMs.length >> 1];
    if (median !== undefined) {
      console.log(`a viewer got ${(lines / seconds).toFixed(1)} updates a second`);
      console.log(`the median search took ${Math.round(median)} ms`);
    }
    return exitCode;
  } finally {
    viewers.kill();
    await clerk.close();
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Runs `work` with `width` calls outstanding, while `goesOn` holds for the call's number. */
async function repeat(width, goesOn, work) {
  let next = 0;
  const lane = async () => {
    while (goesOn(next)) await work(next++);
  };
  await Promise.all(Array.from({ length: width }, lane));
}

async function openSessions(url, count) {
  const connection = connect(url);
  const headers = {
    ':method': 'POST',
    ':path': '/quorate.v1.Clerk/OpenSession',
    'content-type': 'application/grpc',
  };
  await repeat(
    100,
    (at) => at < count,
    async (at) => {
      const body = OPEN_SESSION.encode({
        name: Buffer.from(`worker-${at}`),
        nonce: randomBytes(16),
        ttlMs: HOUR_MS,
      });
      const stream = connection.request(headers).resume();
      await once(stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, body.length), body])), 'close');
    },
  );
  connection.close();
}

async function fill(clerk, keys) {
  const stepOf = (folder, at) => ({
    put: `data/${1e5 + folder}/${100 + at}`,
    value: 'x'.repeat(32),
  });
  await repeat(
    8,
    (folder) => folder < keys / 100,
    (folder) => clerk.txn({ success: Array.from({ length: 100 }, (_, at) => stepOf(folder, at)) }),
  );
  await repeat(
    20,
    (at) => at < 200,
    async (at) => {
      const lease = await clerk.lease({ ttlMs: HOUR_MS });
      if (at < 20) await clerk.lock(`lock-${at}`, { lease });
      else await clerk.put(`services/${at}`, 'up', { lease: lease.id });
    },
  );
}

/** Returns p99 with viewers divided by p99 without. Round 0 only warms up. */
async function compare({ clerk, setViewers, rounds, outstanding, viewers }) {
  const sides = [0, viewers].map((count) => ({ count, all: buildHistogram(), p99s: [] }));
  const value = 'v'.repeat(128);
  let [phase, present, isRunning] = [null, null, true];
  const load = repeat(
    outstanding,
    () => isRunning,
    async (at) => {
      const startMs = performance.now();
      await clerk.put(`load/${at % 1_000}`, value);
      phase?.recordValue(Math.round((performance.now() - startMs) * 1_000));
    },
  );
  for (let round = 0; round <= rounds; round++) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      if (side !== present) await setViewers(side.count).then(() => sleep(SETTLE_MS));
      [present, phase] = [side, buildHistogram()];
      await sleep(PHASE_MS);
      if (round > 0) side.all.add(phase);
      if (round > 0) side.p99s.push(phase.getValueAtPercentile(99));
      phase = null;
    }
  }
  isRunning = false;
  await load;
  const ms = (us) => (us / 1_000).toFixed(1);
  for (const { count, all, p99s } of sides) {
    const rate = Math.round(all.totalCount / ((rounds * PHASE_MS) / 1_000));
    const [p50, p99] = [50, 99].map((percent) => ms(all.getValueAtPercentile(percent)));
    console.log(
      `${outstanding} outstanding, ${count} viewers: ${rate} puts/s, p50 ${p50} ms, p99 ${p99} ms`,
    );
    console.log(`  p99 of each phase: ${p99s.map(ms).join(' ')}`);
  }
  return sides[1].all.getValueAtPercentile(99) / sides[0].all.getValueAtPercentile(99);
}

function actAsViewers() {
  // Real viewers do not take their CPU time from the members.
  setPriority(19);
  const leaving = [];
  const served = { lines: 0, seconds: 0, searchesMs: [] };
  process.on('disconnect', () => process.exit());
  process.on('message', async ({ url, count }) => {
    for (const leave of leaving.splice(0)) leave();
    await repeat(
      10,
      (at) => at < count,
      async (at) => {
        const view = VIEWS[at % VIEWS.length];
        const stream = await post(url, 'Follow', view);
        const openedMs = performance.now();
        stream.on('data', () => served.lines++);
        let timer;
        const search = async () => {
          const startMs = performance.now();
          timer = setTimeout(search, 3_000);
          await post(url, 'List', {
            key: btoa(`data/${1e5 + Math.floor(Math.random() * 1_000)}/`),
            from: '',
          });
          served.searchesMs.push(performance.now() - startMs);
        };
        if (view.searches) timer = setTimeout(search, Math.random() * 3_000);
        leaving.push(() => {
          if (stream.destroyed) throw new Error('a viewer lost its stream');
          served.seconds += (performance.now() - openedMs) / 1_000;
          clearTimeout(timer);
          stream.destroy();
        });
      },
    );
    process.send(served);
  });
}

async function post(url, method, body) {
  const options = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const asked = request(`${url}/dashboard/api/${method}`, options).end(JSON.stringify(body));
  const [response] = await once(asked, 'response');
  if (response.statusCode !== 200) throw new Error(`${method}: status ${response.statusCode}`);
  return response.resume();
}
