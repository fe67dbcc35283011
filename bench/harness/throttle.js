/** A TCP proxy that stands for a slow link to one server. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { sleep } from './loops.js';

/** Bytes pass in pieces of this size, so that a slow link is never silent for long. */
const PIECE_BYTES = 8 * 1_024;
/** A link that was idle, or whose timer was late, may catch up on this much time. */
const BURST_MS = 10;

/**
 * All connections share the rate towards the server. Replies pass at once.
 * The caller sets `port`, the server's port on loopback, before the first connection.
 */
export async function startThrottle() {
  let freeAtMs = 0;
  /** @param {AsyncIterable<Buffer>} source */
  async function* slowly(source) {
    for await (const data of source) {
      for (let at = 0; at < data.length; at += PIECE_BYTES) {
        const piece = data.subarray(at, at + PIECE_BYTES);
        const nowMs = performance.now();
        freeAtMs =
          Math.max(freeAtMs, nowMs - BURST_MS) + (1_000 * piece.length) / link.bytesPerSecond;
        if (freeAtMs > nowMs) await sleep(freeAtMs - nowMs);
        link.bytes += piece.length;
        yield piece;
      }
    }
  }
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: link.port, noDelay: true });
    // A broken connection is no error here: the other end sees it break, and dials again.
    const end = () => [near, far].forEach((socket) => void socket.destroy());
    pipeline(near, slowly, far, end);
    pipeline(far, near, end);
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const address = /** @type {import('node:net').AddressInfo} */ (server.address());
  const link = {
    url: `http://127.0.0.1:${address.port}`,
    port: 0,
    bytesPerSecond: Number.POSITIVE_INFINITY,
    /** What has passed towards the server. */
    bytes: 0,
  };
  return link;
}
