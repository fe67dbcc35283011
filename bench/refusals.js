/**
 * Measures what a member spends on a request above a limit. Needs Linux.
 *
 *   npm run bench -- refusals
 *   npm run bench -- refusals --rounds 1 --dist OTHER/dist
 *
 * Each request goes to a new member with a heap of 256 MiB and an audit log, so its code is cold.
 * The figures are the member's CPU time, and the growth of its peak resident memory.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { processorUs } from './builds.js';
import { importFrom, post } from './clusters.js';
import { median } from './measure.js';
import { UsageError } from './usage.js';

const GOAL = { processorMs: 200, memoryMiB: 50 };
/** Work that follows the refusal, such as discarding the rest, counts too. */
const AFTERMATH_MS = 300;
/** Its first 200 or so requests are valid and get their answers, so the goal does not cover it. */
const PARTLY_SERVED = 'clerk: 10,000 transactions, some served';
const TXN = '/etcdserverpb.KV/Txn';
const WATCH = '/etcdserverpb.Watch/Watch';
const EXECUTE = '/quorate.v1.Clerk/Execute';
const LOGIN = '/etcdserverpb.Auth/Authenticate';

/** A protobuf field of bytes. */
function field(number, bytes) {
  const head = [(number << 3) | 2];
  let rest = bytes.length;
  for (; rest > 127; rest >>= 7) head.push((rest & 127) | 128);
  return Buffer.concat([Buffer.from([...head, rest]), bytes]);
}

const times = (count, bytes) => Buffer.alloc(count * bytes.length, bytes);
const steps = (count) => times(count, Buffer.of(0x12, 0));
const text = (length) => Buffer.alloc(length, 'x');
const readOf = (key) => field(2, field(4, field(1, key)));
const query = field(1, field(3, field(7, times(128, readOf(text(1))))));

/** @type {Record<string, (port: number) => Promise<string>>} Each resolves with the answer. */
const REQUESTS = {
  'gRPC: transaction of 15 MB': (port) => grpc(port, TXN, steps(7_500_000)),
  'gRPC: the same, compressed': (port) => grpc(port, TXN, gzipSync(steps(7_500_000)), true),
  'gRPC: a million steps in 2 MB': (port) => grpc(port, TXN, steps(1_000_000)),
  'gRPC: 200 MB': (port) => grpc(port, TXN, text(200_000_000)),
  'gRPC: user name of 15 MB': (port) => grpc(port, LOGIN, field(1, text(15_000_000))),
  'gRPC: 128 keys of 16 KB': (port) =>
    grpc(port, TXN, times(128, field(2, field(2, field(1, Buffer.alloc(16_000, 1)))))),
  'gRPC: watch with 2 million filters': (port) =>
    grpc(port, WATCH, field(1, field(5, Buffer.alloc(2_000_000)))),
  'gRPC: watch of a key of 2 MB': (port) => grpc(port, WATCH, field(1, field(1, text(2_000_000)))),
  'clerk: command of 16 MB': (port) => grpc(port, EXECUTE, field(1, field(2, steps(8_000_000)))),
  [PARTLY_SERVED]: (port) => grpc(port, EXECUTE, times(10_000, query)),
  'JSON: body of 300 MB': (port) => json(port, '/v3/kv/put', text(300_000_000)),
  'JSON: 900,000 steps': (port) =>
    json(port, '/v3/kv/txn', Buffer.from(`{"success":[${'{},'.repeat(900_000)}{}]}`)),
  'JSON: value of 2 MB': (port) =>
    json(port, '/v3/kv/put', Buffer.from(`{"key":"YQ==","value":"${'-'.repeat(2_700_000)}"}`)),
  'dashboard: body of 300 MB': (port) => json(port, '/dashboard/api/Put', text(300_000_000)),
  'WebSocket: 100 MB of pings': (port) =>
    webSocket(port, times(16_000_000, Buffer.of(0x89, 0x80, 0, 0, 0, 0))),
  'WebSocket: 100 MB of empty fragments': (port) =>
    webSocket(port, times(16_000_000, Buffer.of(0, 0x80, 0, 0, 0, 0)).fill(1, 0, 1)),
};

/** Resolves with an exit code: 0 if every request met the goal in every round. */
export async function benchRefusals(argv) {
  const dist = { type: 'string', default: fileURLToPath(new URL('../dist', import.meta.url)) };
  const options = { rounds: { type: 'string', default: '3' }, dist };
  const { values } = parseArgs({ args: argv, options });
  const rounds = Number(values.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) throw new UsageError('--rounds takes a count');
  let isMet = true;
  for (const [name, send] of Object.entries(REQUESTS)) {
    const runs = [];
    for (let round = 0; round < rounds; round++) runs.push(await measure(values.dist, send));
    const figures = Object.entries(GOAL).map(([figure, goal]) => {
      const all = runs.map((run) => run[figure]);
      isMet &&= name === PARTLY_SERVED || Math.max(...all) <= goal;
      return `${median(all)} (${Math.min(...all)} to ${Math.max(...all)})`.padStart(17);
    });
    console.log(`${name.padEnd(40)}${figures[0]} ms${figures[1]} MiB  ${runs[0].answer}`);
  }
  console.log(`goal ${GOAL.processorMs} ms and ${GOAL.memoryMiB} MiB: ${isMet ? 'met' : 'missed'}`);
  return isMet ? 0 : 1;
}

async function measure(dist, send) {
  const directory = mkdtempSync(join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-bench-'));
  const { ProcessCluster } = await importFrom(dist, 'cli/cluster');
  const serve = [join(dist, 'cli/main.js'), 'serve', `--audit-log=${join(directory, 'audit')}`];
  const command = [process.execPath, '--max-old-space-size=256', ...serve];
  const cluster = await ProcessCluster.start({ command, directory, members: 1 });
  try {
    const [{ pid }] = cluster.members.values();
    const [clientUrl] = cluster.endpoints;
    await post(clientUrl, 'kv/put', { body: { key: 'YQ==' } });
    // The first visit loads the dashboard's code.
    await (await fetch(`${clientUrl}/dashboard/`)).arrayBuffer();
    await sleep(AFTERMATH_MS);
    // Resets the peak to the present size.
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
    const before = usage(pid);
    const answer = await send(Number(new URL(clientUrl).port));
    await sleep(AFTERMATH_MS);
    const after = usage(pid);
    const [processorMs, memoryMiB] = after.map((value, at) => Math.round(value - before[at]));
    return { processorMs, memoryMiB, answer: answer.slice(0, 70) };
  } finally {
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** CPU time in milliseconds, and peak resident memory in MiB. */
function usage(pid) {
  const { user, system } = processorUs({ pids: [pid] });
  const [, kiB] = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
  return [(user + system) / 1_000, kiB / 1_024];
}

/** Sends one message. Resolves with the status, or with the first refusal among the answers. */
async function grpc(port, path, bytes, isCompressed = false) {
  const session = connectHttp2(`http://127.0.0.1:${port}`, { maxSessionMemory: 1_000 });
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    ...(isCompressed ? { 'grpc-encoding': 'gzip' } : {}),
  });
  const prefix = Buffer.of(Number(isCompressed), 0, 0, 0, 0);
  prefix.writeUInt32BE(bytes.length, 1);
  stream.write(prefix);
  stream.end(bytes);
  try {
    return await new Promise((resolve, reject) => {
      const onHeaders = (fields) =>
        'grpc-status' in fields && resolve(fields['grpc-message'] ?? '');
      stream.on('response', onHeaders).on('trailers', onHeaders).on('error', reject);
      stream.on('close', () => reject(new Error(`${path} got no answer`)));
      stream.on('data', (data) => {
        const [refusal] = /[ -~]*(exceeds|longer than|more than)[ -~]*/.exec(data) ?? [];
        if (refusal !== undefined) resolve(refusal);
      });
    });
  } finally {
    session.destroy();
  }
}

function json(port, path, body) {
  const head = `content-type: application/json\r\ncontent-length: ${body.length}`;
  return raw(port, `POST ${path} HTTP/1.1\r\n${head}`, body);
}

function webSocket(port, frames) {
  const key = 'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==';
  const head = `connection: upgrade\r\nupgrade: websocket\r\n${key}`;
  return raw(port, `GET /v3/watch HTTP/1.1\r\n${head}`, frames);
}

/** Sends for as long as the member takes bytes. Resolves with the first line of the answer. */
async function raw(port, head, body) {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  await once(socket, 'connect');
  let answer = '';
  socket.on('data', (bytes) => {
    answer ||= String(bytes).split('\r')[0];
  });
  socket.on('error', (error) => {
    answer ||= error.code;
  });
  socket.write(`${head}\r\nhost: 127.0.0.1\r\n\r\n`);
  socket.end(body);
  await new Promise((resolve) => socket.once('close', resolve));
  return answer;
}
