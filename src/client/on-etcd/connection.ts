import http2 from 'node:http2';
import { unescape as percentDecoded } from 'node:querystring';
import type { ResponseHeader } from '../../api/etcd/common.ts';
import { KvError } from '../../api/index.ts';
import type { Clock } from '../../io/index.ts';
import { DecodeError, type Draft, type MessageType } from '../../lib/index.ts';
import type { Dial, Dialled } from '../dial.ts';
import { authorityOf, type Endpoint } from '../endpoint.ts';
import { FrameError, FrameReader, frameOf } from '../grpc-frames.ts';
import { CLERK_LIMITS } from '../limits.ts';
import { errorOfStatus } from './errors.ts';
import { ON_ETCD_LIMITS } from './limits.ts';

/** A method of etcd with its messages. */
export interface Method<Request, Response> {
  readonly path: string;
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  /** A member without a leader may answer. Otherwise it refuses immediately. */
  readonly isLocal?: boolean;
}

interface MaybeHeaded {
  readonly header: ResponseHeader | null;
}

/** A response whose header was checked. */
export type Headed<Response> = Response & { readonly header: ResponseHeader };

export interface ConnectionHandlers {
  /** Bytes arrived, here or there. */
  onProgress(): void;
  onHeader(header: ResponseHeader): void;
  /** The connection broke. Called at most once, and never after `close`. */
  onLost(error: KvError): void;
}

export interface StreamHandlers<Response> {
  onMessage(message: Headed<Response>): void;
  /** Called once, also after `close`. The error is null after the status OK. */
  onEnd(error: KvError | null): void;
}

export interface EtcdStream<Request> {
  send(request: Draft<Request>): void;
  close(): void;
}

/**
 * One HTTP/2 connection to a member of etcd, for many calls at a time. It sends no PING, because
 * etcd disconnects clients that send many. The clerk's link notices silence.
 */
export class Connection {
  readonly clock: Clock;
  readonly #handlers: ConnectionHandlers;
  readonly #dialled: Dialled;
  readonly #session: http2.ClientHttp2Session;
  readonly #headers: http2.OutgoingHttpHeaders;
  /** Functions that end the pending pauses. */
  readonly #pauses = new Set<() => void>();
  #isGreeted = false;
  #isClosed = false;

  constructor(
    endpoint: Endpoint,
    io: { readonly clock: Clock; readonly dial: Dial; readonly token: string | null },
    handlers: ConnectionHandlers,
  ) {
    const { receiveWindowBytes } = CLERK_LIMITS;
    this.clock = io.clock;
    this.#handlers = handlers;
    this.#headers = {
      ':method': 'POST',
      ':authority': authorityOf(endpoint),
      'content-type': 'application/grpc',
      te: 'trailers',
      ...(io.token === null ? {} : { token: io.token }),
    };
    this.#dialled = io.dial(endpoint);
    const { socket } = this.#dialled;
    this.#session = http2.connect(endpoint.tls ? 'https://member' : 'http://member', {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: receiveWindowBytes },
      maxSessionMemory: ON_ETCD_LIMITS.connectionMegabytesMax,
    });
    for (const step of ['connect', 'secureConnect']) socket.once(step, handlers.onProgress);
    this.#session.on('connect', () => {
      if (!this.#session.destroyed) this.#session.setLocalWindowSize(receiveWindowBytes);
    });
    this.#session.on('remoteSettings', () => {
      this.#isGreeted = true;
      handlers.onProgress();
    });
    this.#session.on('error', (error) => this.#lose(error));
    this.#session.on('goaway', () => this.#lose(null));
    this.#session.on('close', () => this.#lose(null));
  }

  /** Sends one request and returns its response. @throws KvError */
  call<Request, Response extends MaybeHeaded>(
    method: Method<Request, Response>,
    request: NoInfer<Draft<Request>>,
  ): Promise<Headed<Response>> {
    return new Promise((resolve, reject) => {
      const stream = this.#request(method, {
        onMessage: resolve,
        onEnd: (error) => reject(error ?? new KvError('CONNECTION_LOST', 'a call got no answer')),
      });
      this.#upload(stream, frameOf(method.request.encode(request)));
    });
  }

  /** Starts a call with many messages each way. @throws KvError if the connection is closed. */
  stream<Request, Response extends MaybeHeaded>(
    method: Method<Request, Response>,
    handlers: StreamHandlers<Response>,
  ): EtcdStream<Request> {
    const stream = this.#request(method, handlers);
    return {
      send(request) {
        if (stream.writable) stream.write(frameOf(method.request.encode(request)));
      },
      close: () => stream.close(http2.constants.NGHTTP2_CANCEL),
    };
  }

  /** Waits for the delay, or until the connection is closed. */
  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.#pauses.delete(end);
        resolve();
      };
      const timer = this.clock.setTimer(delayMs, end);
      this.#pauses.add(end);
    });
  }

  /** Pending and later calls fail with CONNECTION_LOST. Twice is safe. */
  close(): void {
    this.#isClosed = true;
    for (const end of this.#pauses) end();
    this.#session.destroy();
    this.#dialled.socket.destroy();
  }

  /** Sends in pieces, so that a slow link shows progress. */
  #upload(stream: http2.ClientHttp2Stream, bytes: Uint8Array): void {
    const { pieceBytes } = CLERK_LIMITS;
    if (!stream.writable) return;
    if (bytes.length <= pieceBytes) stream.end(bytes);
    else {
      stream.write(bytes.subarray(0, pieceBytes), () => {
        this.#handlers.onProgress();
        this.#upload(stream, bytes.subarray(pieceBytes));
      });
    }
  }

  #request<Request, Response extends MaybeHeaded>(
    { path, response, isLocal = false }: Method<Request, Response>,
    handlers: StreamHandlers<Response>,
  ): http2.ClientHttp2Stream {
    if (this.#session.destroyed || this.#session.closed) throw this.#lossOf(null);
    const leader = isLocal ? {} : { hasleader: 'true' };
    const stream = this.#session.request({ ...this.#headers, ...leader, ':path': path });
    const frames = new FrameReader(ON_ETCD_LIMITS.messageBytesMax);
    /** Undefined until the status has come. */
    let ending: KvError | null | undefined;
    let isOver = false;
    const end = (error: KvError | null): void => {
      if (isOver) return;
      isOver = true;
      if (error !== null || stream.writable) stream.close(http2.constants.NGHTTP2_CANCEL);
      handlers.onEnd(error);
    };
    const finish = (cause?: Error): void =>
      end(ending === undefined ? this.#lossOf(cause ?? null) : ending);
    stream.on('response', (headers) => {
      if (headers['grpc-status'] !== undefined) end(endingOf(headers));
      else if (headers['content-type']?.startsWith('application/grpc') !== true) {
        end(new KvError('BAD_PEER', `answered with HTTP status ${headers[':status']}, not gRPC`));
      }
    });
    stream.on('trailers', (trailers) => {
      ending = endingOf(trailers);
    });
    stream.on('data', (chunk: Buffer) => {
      if (isOver) return;
      this.#handlers.onProgress();
      try {
        // `slice` must copy, and that of a Buffer does not.
        const bytes = new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length);
        for (const frame of frames.push(bytes)) {
          handlers.onMessage(this.#headed(response.decode(frame)));
        }
      } catch (error) {
        end(unreadable(error));
      }
    });
    for (const event of ['error', 'end', 'close']) stream.on(event, finish);
    return stream;
  }

  #headed<Response extends MaybeHeaded>(message: Response): Headed<Response> {
    const { header } = message;
    if (header === null) throw new DecodeError('no header', 0);
    this.#handlers.onHeader(header);
    return { ...message, header };
  }

  #lose(cause: Error | null): void {
    if (this.#isClosed) return;
    this.close();
    this.#handlers.onLost(this.#lossOf(cause));
  }

  #lossOf(error: Error | null): KvError {
    // A call that waited for the connection carries the error of the connection as its cause.
    const cause: NodeJS.ErrnoException | null = error?.cause instanceof Error ? error.cause : error;
    const said = cause?.message || cause?.code || 'the connection was closed';
    if (this.#isGreeted) return new KvError('CONNECTION_LOST', said, { cause });
    return new KvError('UNREACHABLE', this.#dialled.problem(cause) ?? said, { cause });
  }
}

function endingOf(headers: http2.IncomingHttpHeaders): KvError | null {
  const code = String(headers['grpc-status']);
  const message = percentDecoded(String(headers['grpc-message'] ?? `gRPC status ${code}`));
  return code === '0' ? null : errorOfStatus({ code, message, quorateCode: null });
}

function unreadable(cause: unknown): KvError {
  if (cause instanceof FrameError) {
    return new KvError('TOO_LARGE', `etcd sent ${cause.message}; ask for less`, { cause });
  }
  if (!(cause instanceof DecodeError)) throw cause;
  return new KvError('BAD_PEER', `unreadable message: ${cause.message}`, { cause });
}
