import { createHash } from 'node:crypto';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { commonNameOf, type GrpcConnection } from '../grpc/index.ts';
import type { HttpExchange, HttpHandlers } from './exchange.ts';
import { GATEWAY_LIMITS } from './limits.ts';
import {
  CLOSE,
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

/** A request that asks for a WebSocket, as `node:http` hands it over. */
export interface UpgradeRequest {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  /** Bytes that arrived after the request. */
  readonly head: Uint8Array;
}

/**
 * Serves a call over a WebSocket, as etcd's gateway does. Each client message is part of the
 * request body, and each answer line is a message. If `handle` refuses the request before it
 * returns, the client gets a plain HTTP response.
 */
export function serveWebSocket(
  { request, socket, head }: UpgradeRequest,
  handle: (exchange: HttpExchange) => void,
  stopping?: AbortSignal,
): void {
  const exchange = new WebSocketExchange(request, socket, stopping);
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
  readonly #stopping: AbortSignal | undefined;
  readonly #frames = new FrameReader(GATEWAY_LIMITS.messageBytesMax);
  #state: 'asked' | 'open' | 'refused' | 'closed' = 'asked';
  #handlers: HttpHandlers | null = null;
  #isOneMessage = false;

  constructor(request: IncomingMessage, socket: Duplex, stopping: AbortSignal | undefined) {
    this.#request = request;
    this.#socket = socket;
    this.#stopping = stopping;
    this.url = request.url ?? '';
    this.path = this.url.split('?', 1)[0] ?? '';
    this.remote = request.socket.remoteAddress ?? '';
    this.connection = socket;
    this.commonName = commonNameOf(request.socket);
  }

  header(name: string): string | null {
    const value = this.#request.headers[name];
    return (Array.isArray(value) ? value[0] : value) ?? null;
  }

  listen(handlers: HttpHandlers): void {
    this.#handlers = handlers;
    const onStopping = (): void => handlers.onStopping?.();
    this.#stopping?.addEventListener('abort', onStopping);
    this.#socket.on('drain', () => handlers.onDrain());
    // Every connection error is followed by `close`.
    this.#socket.on('error', () => this.#socket.destroy());
    this.#socket.on('close', () => {
      this.#stopping?.removeEventListener('abort', onStopping);
      handlers.onClosed();
    });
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
        `sec-websocket-accept: ${accept}\r\n\r\n`,
    );
    this.#socket.on('data', (bytes: Uint8Array) => this.#receive(bytes));
    this.#socket.on('end', () => this.#socket.end());
    if (head.length > 0) this.#receive(head);
  }

  #receive(bytes: Uint8Array): void {
    try {
      for (const event of this.#frames.push(bytes)) this.#take(event);
    } catch (error) {
      if (!(error instanceof SocketError)) throw error;
      this.#socket.end(closeFrame(error.code));
    }
  }

  #take(event: SocketEvent): void {
    if (this.#state !== 'open') return;
    switch (event.type) {
      case 'ping':
        this.#socket.write(pongFrame(event.bytes));
        return;
      case 'close':
        return this.end();
      case 'message':
        this.#handlers?.onData(event.bytes);
        if (this.#isOneMessage) this.#handlers?.onEnd();
    }
  }

  respond(status: number, headers: Readonly<Record<string, string>>): void {
    if (this.#state !== 'asked') return;
    this.#state = 'refused';
    const lines = Object.entries({ ...headers, connection: 'close' }).map(
      ([name, value]) => `${name}: ${value}\r\n`,
    );
    this.#socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n`);
  }

  write(bytes: Uint8Array): void {
    if (this.#state === 'refused') this.#socket.write(bytes);
    if (this.#state !== 'open') return;
    const isLine = bytes.at(-1) === NEWLINE;
    this.#socket.write(textFrame(isLine ? bytes.subarray(0, -1) : bytes));
  }

  end(): void {
    if (this.#state === 'open') {
      const isStopping = this.#stopping?.aborted === true;
      this.#socket.write(closeFrame(isStopping ? CLOSE.goingAway : CLOSE.normal));
    }
    this.#state = 'closed';
    this.#socket.end();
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
