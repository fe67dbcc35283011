/*
 * Measures put latency and member memory while a client repeatedly lists 48 MB.
 *
 *   npm run bench -- list
 *   npm run bench -- list --seconds 10
 *
 * Three members; the leader serves both. Rounds with and without lists alternate, and `--seconds` is
 * the length of each. Needs h2load (Debian: nghttp2-client).
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Clerk } from '../dist/client/index.js';
import { h2load, isInstalled, leaderOf, startQuorate } from './wire.js';

const VALUE = new Uint8Array(16 * 1024).fill(118);
const KEYS = 3_000;
const WRITERS = 4;
const ROUNDS = 4;
const RATIO_GOAL = 2;
const MEMORY_GOAL_MB = 100;

/** Resolves with an exit code: 0 if the goals were met, 2 when a program is missing. */
export async function benchList(argv) {
  const { values } = parseArgs({
    args: argv,
    options: {
      seconds: { type: 'string', default: '4' },
      dist: { type: 'string', default: fileURLToPath(new URL('../dist', import.meta.url)) },
    },
  });
  if (!isInstalled('h2load')) {
    console.error('bench list needs h2load in the PATH (Debian: apt-get install nghttp2-client)');
    return 2;
  }
  const seconds = Number(values.seconds);
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-list-'));
  const system = { name: 'quorate', ...(await startQuorate(directory, resolve(values.dist))) };
  try {
    const clerk = await Clerk.connect({ endpoints: system.urls, requestTimeoutMs: 60_000 });
    let next = 0;
    const fill = async () => {
      while (next < KEYS) await clerk.put(`list/${next++}`, VALUE);
    };
    await Promise.all(Array.from({ length: 16 }, fill));
    const bodyPath = join(directory, 'list.bin');
    writeFileSync(bodyPath, Buffer.from('\0\0\0\0\x0e\x0a\x05list/\x12\x05list0', 'latin1'));
    const leader = await leaderOf(system);
    const list = { bodyPath, path: '/etcdserverpb.KV/Range', load: { connections: 1, streams: 1 } };
    await h2load(leader, { ...list, calls: 20 });
    await putsFor(clerk, 2 * seconds, []);
    const [aloneMs, besideMs] = [[], []];
    let perSecond = 0;
    let grown = 0;
    for (let round = 0; round < ROUNDS; round++) {
      await putsFor(clerk, seconds, aloneMs);
      const before = memoryMb(system.pids);
      const listing = h2load(leader, { ...list, seconds });
      await putsFor(clerk, seconds, besideMs);
      grown = Math.max(grown, ...memoryMb(system.pids).map((mb, i) => mb - before[i]));
      perSecond += (await listing).perSecond / ROUNDS;
    }
    await clerk.close();
    const [alone, beside] = [aloneMs, besideMs].map(figuresOf);
    const ratio = beside.p99 / alone.p99;
    console.log(
      `puts alone           p50 ${ms(alone.p50)}   p99 ${ms(alone.p99)}   ${alone.count}`,
    );
    console.log(
      `puts beside a list   p50 ${ms(beside.p50)}   p99 ${ms(beside.p99)}   ${beside.count}`,
    );
    console.log(
      `p99 times ${ratio.toFixed(2)} (goal: ≤ ${RATIO_GOAL}), ${perSecond.toFixed(1)} lists a second`,
    );
    console.log(
      `memory of a member grew by ${grown.toFixed(0)} MB at most (goal: ≤ ${MEMORY_GOAL_MB})`,
    );
    return ratio <= RATIO_GOAL && grown <= MEMORY_GOAL_MB ? 0 : 1;
  } finally {
    await system.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Adds the latency of each put to `times`. */
async function putsFor(clerk, seconds, times) {
  const endMs = performance.now() + 1_000 * seconds;
  const write = async (writer) => {
    while (performance.now() < endMs) {
      const startMs = performance.now();
      await clerk.put(`put ${writer}`, 'x');
      times.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, (_, i) => write(i)));
}

function figuresOf(times) {
  times.sort((a, b) => a - b);
  const at = (share) => times[Math.floor(share * times.length)];
  return { p50: at(0.5), p99: at(0.99), count: times.length };
}

/** Resident memory of each process (proc(5)). */
function memoryMb(pids) {
  return pids.map((pid) => {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024;
  });
}

function ms(value) {
  return `${value.toFixed(2)} ms`;
}
