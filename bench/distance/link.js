/** TCP relays on loopback that stand for a link with a delay and a bandwidth. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { sleep } from '../harness/loops.js';

/** @import { Socket } from 'node:net' */

/** Each connection takes the link for this long at a time, so all get their share. */
const TURN_MS = 10;
/** A link whose timer was late may catch up on this much time. */
const LATE_MS = 30;

/** Its connections share its bandwidth. It loses nothing, and has no slow start. */
export class Link {
  roundTripMs = 0;
  bytesPerSecond = Number.POSITIVE_INFINITY;
  /** Towards the servers, and from them. */
  up = { bytes: 0, freeAtMs: 0 };
  down = { bytes: 0, freeAtMs: 0 };

  /** Also restarts the counts. @param {{ roundTripMs?: number, bytesPerSecond?: number }} given */
  set({ roundTripMs = 0, bytesPerSecond = Number.POSITIVE_INFINITY } = {}) {
    Object.assign(this, { roundTripMs, bytesPerSecond });
    this.up.bytes = 0;
    this.down.bytes = 0;
  }

  /**
   * Returns the port that leads to `port` over this link.
   * @param {number} port @param {{ host: string, port: number }} entrance Where the relay listens.
   */
  async relayTo(port, entrance = { host: '127.0.0.1', port: 0 }) {
    const server = createServer({ noDelay: true, allowHalfOpen: true }, (near) => {
      const far = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true });
      // The first bytes wait for the handshake of TCP.
      void sleep(this.roundTripMs).then(() => this.#carry(near, far, this.up));
      void this.#carry(far, near, this.down);
      // `#carry` passes the end on, and the server or client then sees the break.
      for (const socket of [near, far]) socket.on('error', () => {});
    });
    await once(server.listen(entrance).unref(), 'listening');
    return /** @type {import('node:net').AddressInfo} */ (server.address()).port;
  }

  /** @param {Socket} from @param {Socket} to @param {Link['up']} way */
  async #carry(from, to, way) {
    let arrived = Promise.resolve();
    /** @param {() => unknown} arrive */
    const send = (arrive) => {
      const atMs = Math.max(way.freeAtMs, performance.now()) + this.roundTripMs / 2;
      arrived = arrived.then(() => sleepUntil(atMs)).then(() => void arrive());
    };
    try {
      for await (const data of from) {
        const turnBytes = Math.ceil(Math.min((this.bytesPerSecond * TURN_MS) / 1_000, data.length));
        for (let at = 0; at < data.length; at += turnBytes) {
          const piece = data.subarray(at, at + turnBytes);
          const startMs = Math.max(way.freeAtMs, performance.now() - LATE_MS);
          way.freeAtMs = startMs + (1_000 * piece.length) / this.bytesPerSecond;
          way.bytes += piece.length;
          send(() => to.write(piece));
          await sleepUntil(way.freeAtMs);
        }
        while (to.writableNeedDrain && !to.destroyed) await sleep(1);
      }
    } catch (error) {
      if (!from.destroyed) throw error;
    } finally {
      send(() => to.destroySoon());
    }
  }
}

/** Timers count whole milliseconds. @param {number} atMs */
async function sleepUntil(atMs) {
  const waitMs = Math.round(atMs - performance.now());
  if (waitMs > 0) await sleep(waitMs);
}
