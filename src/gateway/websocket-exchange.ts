import { createHash } from 'node:crypto';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import {
  commonNameOf,
  GRPC_LIMITS,
  type GrpcConnection,
  Reservation,
  type Standing,
} from '../grpc/index.ts';
import type { ExchangeHost, HttpExchange, HttpHandlers } from './exchange.ts';
import { GATEWAY_LIMITS } from './limits.ts';
import {
  CLOSE,
  type CloseCode,
  closeFrame,
  FrameReader,
  pongFrame,
  SocketError,
  type SocketEvent,
  textFrame,
} from './websocket-frames.ts';

/** RFC 6455, section 1.3. */
const ACCEPT_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
const VERSION = '13';
const NEWLINE = 0x0a;
/** Browsers cannot set headers, so they offer `Bearer` and the token as subprotocols. */
const BEARER = /^Bearer *, *([^\s,]+)$/;

/** A request that asks for a WebSocket, as `node:http` hands it over. */
export interface UpgradeRequest {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  /** Bytes that arrived after the request. */
  readonly head: Uint8Array;
}

export interface WebSocketHost extends ExchangeHost {
  /** Reports a bug, which has ended its connection. */
  readonly onDefect: (error: unknown) => void;
}

/**
 * Serves a call over a WebSocket, as etcd's gateway does. Each client message is part of the
 * request body, and each answer line is a message. If `handle` refuses the request before it
 * returns, the client gets a plain HTTP response.
 */
export function serveWebSocket(
  { request, socket, head }: UpgradeRequest,
  handle: (exchange: HttpExchange) => void,
  host: WebSocketHost,
): void {
  const exchange = new WebSocketExchange(request, socket, host);
  const key = exchange.header('sec-websocket-key');
  if (key === null || exchange.header('sec-websocket-version') !== VERSION) {
    exchange.respond(426, { 'sec-websocket-version': VERSION, upgrade: 'websocket' });
    return exchange.end();
  }
  handle(exchange);
  exchange.open(createHash('sha1').update(`${key}${ACCEPT_SUFFIX}`).digest('base64'), head);
}

/**
 *   asked ──open──▶ open ──end──▶ closed
 *     └──respond──▶ refused ──end──▲
 */
class WebSocketExchange implements HttpExchange {
  /** A WebSocket starts with GET, but it stands for a POST request. */
  readonly method = 'POST';
  readonly url: string;
  readonly path: string;
  readonly remote: string;
  readonly connection: GrpcConnection;
  readonly commonName: string | null;
  readonly #request: IncomingMessage;
  readonly #socket: Duplex;
  readonly #host: WebSocketHost;
  readonly #reservation: Reservation;
  readonly #frames = new FrameReader();
  #state: 'asked' | 'open' | 'refused' | 'closed' = 'asked';
  #handlers: HttpHandlers | null = null;
  #isOneMessage = false;
  /** The last frame that was sent does not end its message. */
  #isContinuing = false;
  /** Frames without message bytes that the client has sent since `sinceMs`. */
  #idle = { frames: 0, sinceMs: Number.NEGATIVE_INFINITY };
  /** The last ping that came while the client did not read. */
  #unansweredPing: Uint8Array | null = null;
  #discardedBytes = 0;

  constructor(request: IncomingMessage, socket: Duplex, host: WebSocketHost) {
    this.#request = request;
    this.#socket = socket;
    this.#host = host;
    this.#reservation = new Reservation(host.held, this);
    this.url = request.url ?? '';
    this.path = this.url.split('?', 1)[0] ?? '';
    this.remote = request.socket.remoteAddress ?? '';
    this.connection = socket;
    this.commonName = commonNameOf(request.socket);
  }

  header(name: string): string | null {
    const value = this.#request.headers[name];
    if (value === undefined && name === 'authorization') return this.#offeredToken;
    return (Array.isArray(value) ? value[0] : value) ?? null;
  }

  get #offeredToken(): string | null {
    return BEARER.exec(this.header('sec-websocket-protocol') ?? '')?.[1] ?? null;
  }

  listen(handlers: HttpHandlers): void {
    this.#handlers = handlers;
    const onStopping = (): void => handlers.onStopping?.();
    this.#host.stopping?.addEventListener('abort', onStopping);
    this.#socket.on('drain', () => {
      if (this.#unansweredPing !== null) this.#answerPing(this.#unansweredPing);
      handlers.onDrain();
    });
    // Every connection error is followed by `close`.
    this.#socket.on('error', () => this.#socket.destroy());
    this.#socket.on('close', () => {
      this.#host.stopping?.removeEventListener('abort', onStopping);
      this.#reservation.close();
      handlers.onClosed();
    });
  }

  admit(standing: Standing): void {
    this.#reservation.admit(standing);
  }

  cut(): void {
    this.destroy();
  }

  hold(bytes: number): boolean {
    return this.#reservation.hold(bytes);
  }

  release(bytes: number): void {
    this.#reservation.release(bytes);
  }

  /** The client cannot end its request, so the first message is the whole body. */
  expectOneMessage(): void {
    this.#isOneMessage = true;
  }

  open(accept: string, head: Uint8Array): void {
    if (this.#state !== 'asked') return;
    this.#state = 'open';
    this.#socket.write(
      'HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: upgrade\r\n' +
        (this.#offeredToken === null ? '' : 'sec-websocket-protocol: Bearer\r\n') +
        `sec-websocket-accept: ${accept}\r\n\r\n`,
    );
    this.#socket.on('data', (bytes: Uint8Array) => this.#receive(bytes));
    this.#socket.on('end', () => this.#finish());
    if (head.length > 0) this.#receive(head);
  }

  #receive(bytes: Uint8Array): void {
    if (this.#state !== 'open') return this.#discard(bytes);
    try {
      for (const event of this.#frames.push(bytes)) {
        if (this.#state !== 'open') return;
        this.#take(event);
      }
    } catch (error) {
      if (error instanceof SocketError) return this.#close(error.code);
      this.destroy();
      this.#host.onDefect(error);
    }
  }

  #discard({ length }: Uint8Array): void {
    this.#discardedBytes += length;
    if (this.#discardedBytes > GATEWAY_LIMITS.discardedBytesMax) this.#socket.pause();
  }

  #take(event: SocketEvent): void {
    if (event.type !== 'data' || event.bytes.length === 0) this.#countIdleFrame();
    if (event.type === 'close') this.end();
    if (event.type === 'ping') this.#answerPing(event.bytes);
    if (event.type !== 'data') return;
    this.#handlers?.onData(event.bytes);
    if (event.isLast && this.#isOneMessage) this.#handlers?.onEnd();
    // Some clients end every message with an empty frame.
    if (event.bytes.length > 0) this.#idle.frames = Math.max(0, this.#idle.frames - 1);
  }

  /** @throws SocketError in a flood. */
  #countIdleFrame(): void {
    const { idleFramesMax, floodWindowMs } = GATEWAY_LIMITS;
    const nowMs = this.#host.clock.nowMs();
    if (nowMs - this.#idle.sinceMs > floodWindowMs) this.#idle = { frames: 0, sinceMs: nowMs };
    if (++this.#idle.frames > idleFramesMax) throw new SocketError(CLOSE.policy, 'flood of frames');
  }

  /** While the client does not read, only its last ping is answered (section 5.5.3). */
  #answerPing(payload: Uint8Array): void {
    const mayWrite = this.#state === 'open' && !this.#socket.writableNeedDrain;
    this.#unansweredPing = mayWrite ? null : payload;
    if (mayWrite) this.#socket.write(pongFrame(payload));
  }

  respond(status: number, headers: Readonly<Record<string, string>>): void {
    if (this.#state !== 'asked') return;
    this.#state = 'refused';
    const lines = Object.entries({ ...headers, connection: 'close' }).map(
      ([name, value]) => `${name}: ${value}\r\n`,
    );
    this.#socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n`);
  }

  write(bytes: Uint8Array, isContinued = false): void {
    if (this.#state === 'refused') this.#socket.write(bytes);
    if (this.#state !== 'open') return;
    const text = bytes.at(-1) === NEWLINE ? bytes.subarray(0, -1) : bytes;
    this.#socket.write(textFrame(text, { isFirst: !this.#isContinuing, isLast: !isContinued }));
    this.#isContinuing = isContinued;
  }

  end(): void {
    this.#close(this.#host.stopping?.aborted === true ? CLOSE.goingAway : CLOSE.normal);
  }

  #close(code: CloseCode): void {
    if (this.#state === 'open') this.#socket.write(closeFrame(code));
    this.#finish();
  }

  /** The client gets time to read the rest and to close its side. */
  #finish(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    const socket = this.#socket;
    if (socket.destroyed) return;
    const { clock } = this.#host;
    let timer = clock.setTimer(GRPC_LIMITS.answerStallMs, () => socket.destroy());
    socket.once('close', () => timer.cancel());
    socket.end(() => {
      timer.cancel();
      if (!socket.destroyed)
        timer = clock.setTimer(GATEWAY_LIMITS.lingerMs, () => socket.destroy());
    });
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
