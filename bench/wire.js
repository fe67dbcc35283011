/**
 * Compares three of our members with three real etcd members on the same machine and disk. h2load
 * sends both the same gRPC calls.
 *
 *   npm run bench -- wire                  takes two and a half minutes
 *   npm run bench -- wire --short          a smoke run: a second for each figure, no goals
 *   npm run bench -- wire --seconds 10
 *
 * The leader gets puts (16-byte key, 128-byte value) and linearizable gets, with 1, 100 and 1,000
 * calls outstanding. A check afterwards confirms that every put made a revision. Each system first
 * warms up for ten seconds with both calls. A real server runs for weeks, and V8 optimizes only
 * after a few hundred thousand calls. Both use their defaults. Every figure depends on the machine,
 * so read the ratios.
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { isInstalled, leaderOf, revisionOf, startEtcd, startQuorate } from './clusters.js';
import { distOf } from './usage.js';

export { isInstalled, leaderOf, startQuorate };

const KEY = Buffer.from('wire-bench-key-1');
const VALUE = Buffer.alloc(128, 'v');
/** Connections × calls outstanding on each. */
export const LOADS = [
  { outstanding: 1, connections: 1, streams: 1 },
  { outstanding: 100, connections: 10, streams: 10 },
  { outstanding: 1_000, connections: 50, streams: 20 },
];
export const CALLS = [
  { name: 'put', path: '/etcdserverpb.KV/Put', body: grpc([1, KEY], [2, VALUE]), goal: 3 },
  { name: 'get', path: '/etcdserverpb.KV/Range', body: grpc([1, KEY]), goal: 5 },
];
/** The load that both systems get before measuring. */
const WARM_UP = { load: LOADS[1], seconds: 5 };
/** The load that the goals are about. */
const GOAL_OUTSTANDING = 1_000;

/** Resolves with an exit code: 0 if every goal was met, 2 when a program is missing. */
export async function benchWire(argv) {
  const { values } = parseArgs({
    args: argv,
    options: {
      short: { type: 'boolean', default: false },
      seconds: { type: 'string' },
      dist: { type: 'string' },
    },
  });
  const seconds = Number(values.seconds ?? (values.short ? 1 : 5));
  const dist = distOf(values.dist);
  const missing = ['h2load', 'etcd'].filter((program) => !isInstalled(program));
  if (missing.length > 0) {
    console.error(
      `bench wire needs ${missing.join(' and ')} in the PATH ` +
        '(Debian: apt-get install nghttp2-client etcd-server)',
    );
    return 2;
  }
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-wire-'));
  const systems = [];
  try {
    systems.push({ name: 'quorate', ...(await startQuorate(directory, dist)) });
    systems.push({ name: 'etcd', ...(await startEtcd(directory, dist)) });
    for (const { name, body } of CALLS) writeFileSync(join(directory, `${name}.bin`), body);
    if (!values.short) await warmUp(systems, directory);
    return (await measureAll(systems, { directory, seconds })) || values.short ? 0 : 1;
  } finally {
    for (const { close } of systems) await close();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function warmUp(systems, directory) {
  for (const system of systems) {
    for (const { name, path } of CALLS) {
      const bodyPath = join(directory, `${name}.bin`);
      await h2load(await leaderOf(system), { bodyPath, path, ...WARM_UP });
    }
  }
}

/** True if the goals were met. */
async function measureAll(systems, { directory, seconds }) {
  let isMet = true;
  for (const call of CALLS) {
    const bodyPath = join(directory, `${call.name}.bin`);
    for (const load of LOADS) {
      const rates = [];
      for (const system of systems) {
        const leader = await leaderOf(system);
        const before = await revisionOf(leader);
        const result = await h2load(leader, { bodyPath, path: call.path, load, seconds });
        const made = (await revisionOf(leader)) - before;
        if (call.name === 'put' && made < result.done) {
          throw new Error(`${system.name}: ${result.done} puts made ${made} revisions`);
        }
        if (result.failed > 0) throw new Error(`${system.name}: ${result.failed} calls failed`);
        rates.push(result.perSecond);
        print(call, load, system.name, result);
      }
      const ratio = rates[0] / rates[1];
      const isGoal = load.outstanding === GOAL_OUTSTANDING;
      if (isGoal && ratio < call.goal) isMet = false;
      const goal = isGoal ? `   goal ${call.goal}: ${ratio < call.goal ? 'missed' : 'met'}` : '';
      console.log(`${' '.repeat(32)}ratio      ${ratio.toFixed(2).padStart(9)}${goal}`);
    }
  }
  return isMet;
}

function print({ name }, { outstanding }, system, { perSecond, meanMs }) {
  const what = `${name}, ${outstanding.toLocaleString('en')} outstanding`;
  const rate = Math.round(perSecond).toLocaleString('en').padStart(9);
  console.log(`${what.padEnd(32)}${system.padEnd(11)}${rate} per s   mean ${meanMs.toFixed(2)} ms`);
}

/** Loads one member for `calls` calls or `seconds`, after one second of warm-up. */
export async function h2load(url, { bodyPath, path, load, seconds, calls, token }) {
  const args = ['-t', '1', '-d', bodyPath];
  if (calls === undefined) args.push('-D', String(seconds), '--warm-up-time', '1');
  else args.push('-n', String(calls));
  args.push('-c', String(load.connections), '-m', String(load.streams));
  // The header of etcd's gRPC clients. Unlike `authorization`, h2load lets HPACK index it.
  if (token !== undefined) args.push('-H', `token: ${token}`);
  args.push('-H', 'content-type: application/grpc', '-H', 'te: trailers', `${url}${path}`);
  const child = spawn('h2load', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  let said = '';
  child.stdout.setEncoding('utf8').on('data', (text) => {
    said += text;
  });
  const [code] = await once(child, 'close');
  const requests = /requests: .*?(\d+) done, .*?(\d+) failed, (\d+) errored/.exec(said);
  const mean = /time for request: +\S+ +\S+ +([\d.]+)(us|ms|s)/.exec(said);
  if (code !== 0 || requests === null || mean === null) throw new Error(`h2load said:\n${said}`);
  const done = Number(requests[1]);
  return {
    done,
    perSecond: done / seconds,
    failed: Number(requests[2]) + Number(requests[3]),
    meanMs: Number(mean[1]) * { us: 1e-3, ms: 1, s: 1e3 }[mean[2]],
  };
}

/** Encodes a gRPC message whose fields are byte strings, each shorter than 16 KiB. */
function grpc(...fields) {
  const message = Buffer.concat(fields.flatMap(([number, bytes]) => field(number, bytes)));
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

function field(number, bytes) {
  const length =
    bytes.length < 128 ? [bytes.length] : [(bytes.length & 127) | 128, bytes.length >> 7];
  return [Buffer.from([(number << 3) | 2, ...length]), bytes];
}
