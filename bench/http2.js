/*
 * Compares unary gRPC calls per second on our HTTP/2 and on node:http2, with the same client in one
 * run. This difference is the reason for src/grpc.
 *
 *   npm run bench -- http2
 */
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer } from 'node:net';
import { createGrpcServer } from '../dist/grpc/index.js';
import { silentLog } from '../dist/io/index.js';
import { rawLoad } from './measure.js';

const SECONDS = 5;
const OUTSTANDING = [1, 10, 100];
const MESSAGE_BYTES = 128;

/** @param {number} port @param {number} streams */
async function rate(port, streams) {
  const call = { port, path: '/t/Echo', message: '07'.repeat(MESSAGE_BYTES) };
  const load = { ...call, connections: 1, streams, warmUpSeconds: 1, seconds: SECONDS };
  return Math.round((await rawLoad(load)).perSecond);
}

function echo(reply) {
  let request;
  return {
    onMessage(message) {
      request = message;
    },
    onEnd: () => reply.answer(request),
    onClosed() {},
    onStopping() {},
  };
}

const grpc = createGrpcServer({
  methods: new Map([['/t/Echo', { type: 'unary', open: (_call, reply) => echo(reply) }]]),
  log: silentLog,
});
const ours = createServer((socket) => grpc.handleSocket(socket)).listen(0, '127.0.0.1');
const theirs = createHttp2Server();
theirs.on('sessionError', () => undefined);
theirs.on('stream', (stream) => {
  const parts = [];
  stream.on('data', (chunk) => parts.push(chunk));
  stream.on('error', () => undefined);
  stream.on('end', () => {
    const headers = { ':status': 200, 'content-type': 'application/grpc' };
    stream.respond(headers, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.end(Buffer.concat(parts));
  });
});
theirs.listen(0, '127.0.0.1');
await Promise.all([once(ours, 'listening'), once(theirs, 'listening')]);

console.log('outstanding   calls/s   node:http2   ratio');
for (const outstanding of OUTSTANDING) {
  const theirRate = await rate(theirs.address().port, outstanding);
  const ourRate = await rate(ours.address().port, outstanding);
  const cells = [String(outstanding).padStart(11), String(ourRate).padStart(9)];
  const ratio = (ourRate / theirRate).toFixed(1);
  console.log([...cells, String(theirRate).padStart(12), ratio.padStart(7)].join(' '));
}
await grpc.close();
await Promise.all([ours, theirs].map((server) => new Promise((resolve) => server.close(resolve))));
