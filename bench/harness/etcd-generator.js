/*
 * A process that loads a gRPC server on loopback with unary calls. It answers a Load with a Result.
 *
 * It shares the cores with the server, so it allocates nothing per call. It patches prebuilt frames
 * and reads only the frame headers of answers.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * @typedef {object} Load
 * @property {number} port
 * @property {string} path
 * @property {string} message The request in hex, at most 16,000 bytes.
 * @property {{ at: number, count: number }} [keys] Two bytes of the message cycle through `count`.
 * @property {string | undefined} [token] From a login.
 * @property {number} connections
 * @property {number} streams Calls outstanding on each connection; 1 if an answer exceeds a frame.
 * @property {number} [everyMs] Paces the calls and records their latencies. Needs `streams: 1`.
 * @property {number} warmUpSeconds
 * @property {number} seconds
 * @property {number} [callsMin] The load continues after `seconds` until it has this many answers.
 *
 * @typedef {object} Result
 * @property {number} done Successful calls, including the warm-up.
 * @property {number} refused Failed calls. No other figure includes them.
 * @property {number} perSecond
 * @property {number} cpuUs This process's CPU time per call.
 * @property {number[]} latenciesMs
 */

// Frame types, flags and sizes of RFC 9113.
const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 7, 8];
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4];
const HEAD_BYTES = 9;
const INITIAL_WINDOW_BYTES = 65_535;
const CREDIT_BYTES = 2 ** 28;
const INITIAL_WINDOW_SIZE = Buffer.of(0, 4);
const PREFIX_BYTES = 5;
/** An election fails the pending calls. The load stops only if failures far exceed successes. */
const REFUSED_EXCESS_MAX = 10_000;
const EMPTY = Buffer.alloc(0);

process.on('disconnect', () => process.exit());
const [load] = /** @type {[Load]} */ (await once(process, 'message'));
const message = Buffer.from(load.message, 'hex');
const body = Buffer.concat([Buffer.of(0), uint32(message.length), message]);

/** The first request adds these to HPACK's table. Later requests send only their indexes. */
const FIELDS = [
  [':authority', '127.0.0.1'],
  [':path', load.path],
  ['content-type', 'application/grpc'],
  ['te', 'trailers'],
  ...(load.token === undefined ? [] : [['token', load.token]]),
];
const POST_HTTP = [0x83, 0x86];
/** @param {string} text */
const literal = (text) => [text.length, ...Buffer.from(text)];
const first = requestOf(FIELDS.flatMap((field) => [0x40, ...field.flatMap(literal)]));
const template = requestOf(FIELDS.map((_, i) => 0x80 | (61 + FIELDS.length - i)));
const dataAt = template.length - body.length - HEAD_BYTES;
const messageAt = dataAt + HEAD_BYTES + PREFIX_BYTES;
const input = Buffer.alloc(256 * 1024);
const newBatch = () => Buffer.alloc(template.length * load.streams, template);
/** @type {number[]} */
const latenciesMs = [];
let batch = newBatch();
let sent = 0;
let done = 0;
let refused = 0;
let isLoading = false;

class Connection {
  #socket;
  #stream = 3;
  /** Calls to send as soon as the server's window has room. */
  #due = load.streams - 1;
  #windowBytes = INITIAL_WINDOW_BYTES - body.length;
  #owedBytes = 0;
  /** Messages whose trailers have not arrived. A failed call has trailers but no message. */
  #messages = 0;
  #rest = EMPTY;
  #sentMs = performance.now();

  constructor() {
    const onread = { buffer: input, callback: this.#read.bind(this) };
    this.#socket = connect({ port: load.port, host: '127.0.0.1', noDelay: true, onread });
    this.#socket.on('end', () => this.#socket.destroy(new Error('the server has disconnected')));
    const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    const credit = frame(WINDOW_UPDATE, uint32(2 * CREDIT_BYTES));
    const settings = frame(SETTINGS, Buffer.concat([INITIAL_WINDOW_SIZE, uint32(CREDIT_BYTES)]));
    this.#socket.write(Buffer.concat([preface, settings, credit, first]));
    sent++;
  }

  send() {
    const count = Math.min(this.#due, Math.floor(this.#windowBytes / body.length));
    if (count === 0 || !isLoading) return;
    const end = count * template.length;
    const { keys } = load;
    for (let at = 0; at < end; at += template.length) {
      batch.writeInt32BE(this.#stream, at + 5);
      batch.writeInt32BE(this.#stream, at + dataAt + 5);
      if (keys !== undefined) batch.writeUInt16BE(sent % keys.count, at + messageAt + keys.at);
      this.#stream += 2;
      sent++;
    }
    this.#due -= count;
    this.#windowBytes -= count * body.length;
    if (load.everyMs !== undefined) this.#sentMs = performance.now();
    this.#socket.write(end === batch.length ? batch : batch.subarray(0, end));
    // The socket keeps the buffer if the kernel did not take all of it.
    if (this.#socket.writableLength > 0) batch = newBatch();
  }

  /** @param {number} length of the new bytes in `input` */
  #read(length) {
    const end = this.#rest.length + length;
    const bytes = end === length ? input : Buffer.concat([this.#rest, input], end);
    let at = 0;
    while (at + HEAD_BYTES <= end) {
      const size = bytes.readUInt32BE(at) >>> 8;
      const next = at + HEAD_BYTES + size;
      if (next > end) break;
      if (bytes[at + 3] === DATA) {
        this.#owedBytes += size;
        if (this.#messages < load.streams) this.#messages++;
      } else if (bytes[at + 3] !== HEADERS) this.#handleControl(bytes.subarray(at, next));
      else if ((bytes.readUInt8(at + 4) & END_STREAM) !== 0) this.#handleTrailers();
      at = next;
    }
    this.#rest = at === end ? EMPTY : Buffer.from(bytes.subarray(at, end));
    if (this.#owedBytes >= CREDIT_BYTES) {
      this.#socket.write(frame(WINDOW_UPDATE, uint32(this.#owedBytes)));
      this.#owedBytes = 0;
    }
    this.send();
    return true;
  }

  #handleTrailers() {
    if (this.#messages === 0) {
      if (++refused > done + REFUSED_EXCESS_MAX) throw new Error(`most calls of ${load.path} fail`);
      this.#due++;
      return;
    }
    this.#messages--;
    done++;
    if (load.everyMs === undefined) this.#due++;
    else this.#pace(load.everyMs);
  }

  /** @param {number} everyMs */
  #pace(everyMs) {
    const latencyMs = performance.now() - this.#sentMs;
    latenciesMs.push(latencyMs);
    const sendNext = () => {
      this.#due++;
      this.send();
    };
    setTimeout(sendNext, Math.max(0, everyMs - latencyMs));
  }

  /** @param {Buffer} bytes one frame */
  #handleControl(bytes) {
    const type = bytes.readUInt8(3);
    if (type === WINDOW_UPDATE && bytes.readUInt32BE(5) === 0) {
      this.#windowBytes += bytes.readUInt32BE(HEAD_BYTES);
    } else if ((type === SETTINGS || type === PING) && bytes[4] !== ACK) {
      const payload = type === PING ? bytes.subarray(HEAD_BYTES) : EMPTY;
      this.#socket.write(frame(type, payload, { flags: ACK }));
    } else if (type === GOAWAY || (type === RST_STREAM && bytes.readUInt32BE(HEAD_BYTES) !== 0)) {
      throw new Error(`the server sent GOAWAY or RST_STREAM: ${bytes.toString('hex')}`);
    }
  }
}

const connections = Array.from({ length: load.connections }, () => new Connection());
// A busy server accepts connections slowly, so the load starts after each has its first answer.
while (done + refused < sent) await sleep(5);
isLoading = true;
for (const connection of connections) connection.send();
await sleep(load.warmUpSeconds * 1_000);
latenciesMs.length = 0;
const before = { done, ms: performance.now(), cpu: process.cpuUsage() };
await sleep(load.seconds * 1_000);
while (done - before.done < (load.callsMin ?? 1)) await sleep(10);
const calls = done - before.done;
const perSecond = (1_000 * calls) / (performance.now() - before.ms);
const { user, system } = process.cpuUsage(before.cpu);
// Pending calls would disturb the next measurement.
isLoading = false;
while (done + refused < sent) await sleep(5);
/** @type {Result} */
const result = { done, refused, perSecond, cpuUs: (user + system) / calls, latenciesMs };
process.send?.(result);

/** @param {number[]} fields in HPACK */
function requestOf(fields) {
  return Buffer.concat([
    frame(HEADERS, Buffer.from([...POST_HTTP, ...fields]), { flags: END_HEADERS, stream: 1 }),
    frame(DATA, body, { flags: END_STREAM, stream: 1 }),
  ]);
}

/** @param {number} type @param {Buffer} payload */
function frame(type, payload, { flags = 0, stream = 0 } = {}) {
  const length = uint32(payload.length).subarray(1);
  return Buffer.concat([length, Buffer.of(type, flags), uint32(stream), payload]);
}

/** @param {number} value */
function uint32(value) {
  return Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);
}
