import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { newDirectory } from './harness/clean-up.js';
import { closeCluster, memberOf, startCluster } from './harness/clusters.js';
import { openCall, post } from './harness/etcd-api.js';
import { alternate, print } from './harness/figures.js';
import { sleep } from './harness/loops.js';
import { countCpu, memoryMib, resetPeak } from './harness/machine.js';
import { count, define, settings, sized } from './harness/options.js';

/** Its first 200 or so requests are valid and get their answers, so the goal does not cover it. */
const PARTLY_SERVED = 'clerk: 10,000 transactions, some served';
const TXN = '/etcdserverpb.KV/Txn';
const WATCH = '/etcdserverpb.Watch/Watch';
const EXECUTE = '/quorate.v1.Clerk/Execute';
const LOGIN = '/etcdserverpb.Auth/Authenticate';

/** A protobuf field of bytes. @param {number} number @param {Buffer} bytes */
function field(number, bytes) {
  const head = [(number << 3) | 2];
  let rest = bytes.length;
  for (; rest > 127; rest >>= 7) head.push((rest & 127) | 128);
  return Buffer.concat([Buffer.from([...head, rest]), bytes]);
}

/** @param {number} count @param {Buffer} bytes */
const times = (count, bytes) => Buffer.alloc(count * bytes.length, bytes);
/** @param {number} count */
const steps = (count) => times(count, Buffer.of(0x12, 0));
/** @param {number} length */
const text = (length) => Buffer.alloc(length, 'x');
const read = field(2, field(4, field(1, text(1))));
const query = field(1, field(3, field(7, times(128, read))));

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

export const benchmark = define({
  title: 'the cost of requests above a limit',
  method: `
Each request goes to a new member with a heap of 256 MiB and an audit log, so its code is cold.
The figures are the member's CPU time, and the growth of its peak resident memory.`,
  options: { rounds: count('rounds', { full: 3, short: 1 }) },
  async run({ rounds }) {
    const shared = settings.short ? await start() : null;
    const sides = Object.entries(REQUESTS).map(([name, send]) => ({ name, send, answer: '' }));
    const figures = await alternate({ rounds, sides }, async (side) => {
      const cluster = shared ?? (await start());
      const { member, url } = memberOf(cluster, 0);
      resetPeak(member);
      const [used, { peak }] = [countCpu([member]), memoryMib(member)];
      side.answer = await side.send(Number(new URL(url).port));
      // Work that follows the refusal, such as discarding the rest, counts too.
      await settle();
      const cost = { cpuMs: used().cpuMs, grownMib: memoryMib(member).peak - peak };
      if (shared === null) await closeCluster(cluster);
      return cost;
    });
    for (const side of sides) {
      console.log(`${side.name}: ${side.answer.slice(0, 70)}`);
      /** @param {import('./harness/figures.js').Goal} goal */
      const bound = (goal) => (side.name === PARTLY_SERVED ? {} : { goal, inEveryRound: true });
      print('CPU time, ms', figures(side, 'cpuMs'), bound('≤ 200'));
      print('more memory, MiB', figures(side, 'grownMib'), bound('≤ 50'));
    }
  },
});

async function start() {
  const flags = ['--audit-log', join(newDirectory(), 'audit')];
  const cluster = await startCluster({ size: 1, flags, nodeFlags: ['--max-old-space-size=256'] });
  const { url } = memberOf(cluster, 0);
  await post(url, 'kv/put', { key: 'YQ==' });
  // The first visit loads the dashboard's code.
  await (await fetch(`${url}/dashboard/`)).arrayBuffer();
  // So does the first WebSocket with its library. This frame closes it.
  await webSocket(Number(new URL(url).port), Buffer.of(0x88, 0x80, 0, 0, 0, 0));
  await settle();
  return cluster;
}

function settle() {
  return sleep(sized({ full: 300, short: 0 }));
}

/**
 * Sends one message. Resolves with the status, or with the first refusal among the answers.
 * @param {number} port @param {string} path @param {Buffer} bytes @returns {Promise<string>}
 */
async function grpc(port, path, bytes, isCompressed = false) {
  const session = connectHttp2(`http://127.0.0.1:${port}`, { maxSessionMemory: 1_000 });
  const stream = openCall(session, path, isCompressed ? { 'grpc-encoding': 'gzip' } : {});
  const prefix = Buffer.of(Number(isCompressed), 0, 0, 0, 0);
  prefix.writeUInt32BE(bytes.length, 1);
  stream.write(prefix);
  stream.end(bytes);
  try {
    return await new Promise((resolve, reject) => {
      /** @param {import('node:http2').IncomingHttpHeaders} fields */
      const onHeaders = (fields) =>
        'grpc-status' in fields && resolve(String(fields['grpc-message'] ?? ''));
      stream.on('response', onHeaders).on('trailers', onHeaders).on('error', reject);
      stream.on('close', () => reject(new Error(`${path} got no answer`)));
      stream.on('data', (data) => {
        const [refusal] = /[ -~]*(exceeds|longer than|more than)[ -~]*/.exec(`${data}`) ?? [];
        if (refusal !== undefined) resolve(refusal);
      });
    });
  } finally {
    session.destroy();
  }
}

/** @param {number} port @param {string} path @param {Buffer} body */
function json(port, path, body) {
  const head = `content-type: application/json\r\ncontent-length: ${body.length}`;
  return raw(port, `POST ${path} HTTP/1.1\r\n${head}`, body);
}

/** @param {number} port @param {Buffer} frames */
function webSocket(port, frames) {
  const key = 'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==';
  const head = `connection: upgrade\r\nupgrade: websocket\r\n${key}`;
  return raw(port, `GET /v3/watch HTTP/1.1\r\n${head}`, frames);
}

/**
 * Sends for as long as the member takes bytes. Resolves with the first line of the answer.
 * @param {number} port @param {string} head @param {Buffer} body
 */
async function raw(port, head, body) {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  await once(socket, 'connect');
  let answer = '';
  socket.on('data', (bytes) => {
    answer ||= String(bytes).replace(/\r.*/s, '');
  });
  socket.on('error', (error) => {
    answer ||= error.message;
  });
  socket.write(`${head}\r\nhost: 127.0.0.1\r\n\r\n`);
  socket.end(body);
  await new Promise((resolve) => socket.once('close', resolve));
  return answer;
}
