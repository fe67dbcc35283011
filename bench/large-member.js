/* One member with a large state, called through etcd's API. Shared by the large benchmarks. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import http2 from 'node:http2';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { RANGE_REQUEST, RANGE_RESPONSE } from '../dist/api/etcd/kv.js';
import { ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk } from '../dist/client/index.js';
import { fillState } from './direct-fill.js';

const TXN_PUTS = 100;
const LOAD_VALUE = new Uint8Array(128).fill(118);

/**
 * @typedef {{ cluster: ProcessCluster, clerk: Clerk, session: http2.ClientHttp2Session,
 *   directory: string, scale: number }} Member
 */

/**
 * Runs `measure` on a new member, and returns 0 if all its goals were met. Flags: `--scale 0.05`
 * for a share of the size, `--profile DIR` for a CPU profile, `--dist DIR` for another build.
 * @param {string[]} args @param {(member: Member) => Promise<boolean[]>} measure
 */
export async function withMember(args, measure) {
  const { values } = parseArgs({
    args,
    options: {
      scale: { type: 'string', default: '1' },
      profile: { type: 'string' },
      dist: { type: 'string', default: fileURLToPath(new URL('../dist', import.meta.url)) },
    },
  });
  const scale = Number(values.scale);
  if (!(scale >= 0.01)) {
    console.error(`--scale is '${values.scale}'; give a number of at least 0.01`);
    return 2;
  }
  const profiling = values.profile ? ['--cpu-prof', '--cpu-prof-dir', values.profile] : [];
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-large-'));
  const cluster = await ProcessCluster.start({
    command: [process.execPath, ...profiling, resolve(values.dist, 'cli/main.js'), 'serve'],
    directory,
    members: 1,
    flags: ['--quota-backend-bytes', '0'],
  });
  const member = { cluster, session: connect(cluster), directory, scale };
  try {
    const clerk = await Clerk.connect({ endpoints: cluster.endpoints, requestTimeoutMs: 120_000 });
    const results = measure(Object.assign(member, { clerk }));
    return (await results.finally(() => clerk.close())).every(Boolean) ? 0 : 1;
  } finally {
    member.session.destroy();
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** @param {ProcessCluster} cluster */
export function connect(cluster) {
  return http2.connect(`http://127.0.0.1:${cluster.ports.get('m1').client}`);
}

/** @param {http2.ClientHttp2Session} session @param {string} method such as `KV/Range` */
export function openCall(session, method) {
  return session.request({
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
}

/** @param {Uint8Array} message */
export function framed(message) {
  const frame = Buffer.concat([Buffer.alloc(5), message]);
  frame.writeUInt32BE(message.length, 1);
  return frame;
}

/** @param {Member} member @param {string} method @returns {Promise<Buffer>} */
export function call({ session }, method, message = new Uint8Array(0)) {
  return new Promise((done, fail) => {
    const stream = openCall(session, method);
    const chunks = [];
    const fields = {};
    stream.on('response', (headers) => Object.assign(fields, headers));
    stream.on('trailers', (headers) => Object.assign(fields, headers));
    stream.on('data', (chunk) => chunks.push(chunk));
    stream.on('error', fail);
    stream.on('close', () => {
      if (fields['grpc-status'] === '0') done(Buffer.concat(chunks).subarray(5));
      else fail(new Error(`${method}: ${fields['grpc-message']}`));
    });
    stream.end(framed(message));
  });
}

/** @param {Member} member @param {object} request etcd's RangeRequest */
export async function range(member, request) {
  return RANGE_RESPONSE.decode(await call(member, 'KV/Range', RANGE_REQUEST.encode(request)));
}

/** etcd's fields for the keys under `name/`. @param {string} name */
export function under(name) {
  return { key: Buffer.from(`${name}/`), range_end: Buffer.from(`${name}0`) };
}

/** @param {string} name @param {number} n */
export function keyOf(name, n) {
  return `${name}/${String(n).padStart(10, '0')}`;
}

/**
 * @param {Member} member
 * @param {{ keys: number, valueBytes: number, keyAt: (n: number) => string }} data
 */
export async function fill({ clerk }, { keys, valueBytes, keyAt }) {
  const value = new Uint8Array(valueBytes).fill(118);
  let next = 0;
  const write = async () => {
    while (next < keys) {
      const length = Math.min(TXN_PUTS, keys - next);
      const success = Array.from({ length }, () => ({ put: keyAt(next++), value }));
      await clerk.txn({ success });
    }
  };
  const ms = await timeOf(() => Promise.all(Array.from({ length: 16 }, write)));
  say(`${keys} keys of ${valueBytes} bytes were written in ${(ms / 1000).toFixed(1)} s`);
}

/**
 * As `fill`, but it stops the member and writes to its state.
 * @param {Member} member @param {import('./direct-fill.js').NewKeys} data
 */
export async function fillDirectly(member, data) {
  const { cluster, clerk, directory } = member;
  await clerk.put('probe', '');
  member.session.destroy();
  await cluster.member('m1').close();
  const fillMs = await timeOf(() => fillState(join(directory, 'm1', 'state'), data));
  const startMs = await timeOf(() => cluster.restart('m1'));
  member.session = connect(cluster);
  await clerk.put('probe', '');
  say(`${data.keys} keys of ${data.valueBytes} bytes were stored in ${Math.round(fillMs)} ms`);
  say(`the member started on them in ${Math.round(startMs)} ms`);
}

/**
 * Runs `work` beside four writers and a reader, which each rest 2 ms between calls. Reads wait only
 * for the event loop, so the longest one bounds its pauses. Puts also wait for the disk.
 * @param {Member} member @param {() => Promise<unknown>} work
 */
export async function underLoad({ clerk }, work) {
  let isOver = false;
  const repeat = async (step) => {
    const times = [];
    for (let n = 0; !isOver; n++) {
      times.push(await timeOf(() => step(n)));
      await sleep(2);
    }
    return times;
  };
  const put = (n) => clerk.put(keyOf('load', n % 1_000), LOAD_VALUE);
  const [ms, readTimes, ...putTimes] = await Promise.all([
    timeOf(work).finally(() => {
      isOver = true;
    }),
    repeat(() => clerk.get('probe', { serializable: true })),
    ...Array.from({ length: 4 }, () => repeat(put)),
  ]);
  const [reads, puts] = [summary(readTimes), summary(putTimes.flat())];
  const rate = Math.round((1000 * putTimes.flat().length) / ms);
  const text = `${(ms / 1000).toFixed(1)} s; reads ${reads.text}; ${rate} puts/s ${puts.text}`;
  return { ms, reads, puts, text };
}

/** Warms up the load, then prints its times without other work. @param {Member} member */
export async function sayLoadAlone(member) {
  await underLoad(member, () => sleep(1_500));
  say(`the load alone: ${(await underLoad(member, () => sleep(2_000))).text}`);
}

/** Milliseconds. @param {() => Promise<unknown>} work */
export async function timeOf(work) {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** @param {number[]} times milliseconds */
export function summary(times) {
  const sorted = Float64Array.from(times).sort();
  const [p50, p99, max] = [0.5, 0.99, 1].map((at) => sorted[Math.ceil(at * sorted.length) - 1]);
  const text = `p50 ${p50.toFixed(1)}, p99 ${p99.toFixed(1)}, max ${max.toFixed(1)} ms`;
  return { p50, p99, max, text };
}

/** Resident memory without the mapped pages of files. @param {Member} member */
export function memoryMb({ cluster }) {
  const status = readFileSync(`/proc/${cluster.member('m1').pid}/status`, 'utf8');
  return Math.round((Number(/RssAnon:\s+(\d+)/.exec(status)[1]) * 1024) / 1e6);
}

/** Prints a line, and returns `isMet`. @param {string} text @param {string} [goal] */
export function say(text, goal, isMet = true) {
  console.log(goal === undefined ? text : `${text}   goal ${goal}: ${isMet ? 'met' : 'MISSED'}`);
  return isMet;
}
