import http2 from 'node:http2';
import { API_LIMITS, KvError } from '../api/index.ts';
import type { Clock, Timer } from '../io/index.ts';
import { denialBy } from './credentials.ts';
import type { Dial, Dialled } from './dial.ts';
import { authorityOf, type Endpoint, endpointText } from './endpoint.ts';
import { FrameError, FrameReader, frameOf } from './grpc-frames.ts';
import { accessCodeOf, type GrpcStatus } from './grpc-status.ts';
import { CLERK_LIMITS } from './limits.ts';
import { Silence } from './silence.ts';
import { Upload } from './upload.ts';

/** The HTTP/2 error of a member that is starting or stopping (RFC 9113 §7). */
const REFUSED_STREAM = 7;

/** Allows more than the agreed size, for the server's message framing. */
const MESSAGE_BYTES_MAX = 2 * API_LIMITS.streamMessageBytesMax;
/** One PING follows each piece, so this covers 2 MiB in flight. */
const PINGS_MAX = 64;
const OK = '0';
const FOR_ETCD = "on etcd, a clerk needs store: 'etcd'";
const UNIMPLEMENTED = '12';

/** A call's callbacks. Never called from inside the constructor or a method. */
export interface GrpcHandlers {
  onMessage(message: Uint8Array): void;
  /** A connection step finished, or part of a message arrived at either end. */
  onProgress?(): void;
  /**
   * Called once when the call ends. `error` is null after status OK. `status` is null if the
   * connection broke before the server sent one.
   */
  onEnd(error: KvError | null, status: GrpcStatus | null): void;
}

/** A call's dependencies and settings. */
export interface GrpcIo {
  readonly clock: Clock;
  readonly dial: Dial;
  /** Bytes that the server may send before they are read. Default: `receiveWindowBytes`. */
  readonly windowBytes?: number;
  /** The caller's login token; null if none is needed. Default: null. */
  readonly token?: string | null;
}

/**
 * One gRPC call on its own HTTP/2 connection, so that no other traffic delays it. PINGs detect a
 * dead connection even while the call is idle.
 */
export class GrpcCall {
  readonly #place: string;
  readonly #clock: Clock;
  readonly #handlers: GrpcHandlers;
  readonly #dialled: Dialled;
  readonly #session: http2.ClientHttp2Session;
  readonly #stream: http2.ClientHttp2Stream;
  readonly #upload: Upload;
  readonly #frames = new FrameReader(MESSAGE_BYTES_MAX);
  #pingTimer: Timer;
  /** Times the silence after a PING. Any incoming byte counts as a reply. */
  readonly #ping: Silence;
  /** True once the server's HTTP/2 settings have arrived. */
  #isGreeted = false;
  #isAnswering = false;
  /** The server's final status; null until it arrives. Earlier data may still be unread. */
  #status: GrpcStatus | null = null;
  #isOver = false;

  constructor(endpoint: Endpoint, path: string, io: GrpcIo, handlers: GrpcHandlers) {
    const { clock, dial, windowBytes = CLERK_LIMITS.receiveWindowBytes, token = null } = io;
    this.#place = endpointText(endpoint);
    this.#clock = clock;
    this.#handlers = handlers;
    this.#dialled = dial(endpoint);
    // Node needs a URL. A placeholder cannot fail to parse, and each request names the real host.
    this.#session = http2.connect(endpoint.tls ? 'https://member' : 'http://member', {
      createConnection: () => this.#dialled.socket,
      settings: { enablePush: false, initialWindowSize: windowBytes },
      maxOutstandingPings: PINGS_MAX,
    });
    this.#ping = new Silence(clock, {
      allowedMs: () => CLERK_LIMITS.pingTimeoutMs,
      onSilent: (allowedMs) => this.#lost(`no answer to a ping within ${allowedMs} ms`),
    });
    const progress = (): void => {
      this.#ping.heard();
      if (!this.#isOver) handlers.onProgress?.();
    };
    for (const step of ['connect', 'secureConnect']) this.#dialled.socket.once(step, progress);
    this.#session.on('connect', () => this.#session.setLocalWindowSize(windowBytes));
    this.#session.on('remoteSettings', () => {
      this.#isGreeted = true;
      progress();
    });
    this.#session.on('error', (error) => this.#lost(describe(error), error));
    this.#session.on('close', () => this.#lost('the connection was closed'));
    this.#stream = this.#session.request({
      ':method': 'POST',
      ':path': path,
      ':authority': authorityOf(endpoint),
      'content-type': 'application/grpc',
      te: 'trailers',
      ...(token === null ? {} : { authorization: token }),
    });
    this.#upload = new Upload(this.#session, this.#stream, progress);
    this.#stream.on('response', (headers) => this.#onResponse(headers));
    this.#stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    this.#stream.on('trailers', (trailers) => this.#onStatus(trailers));
    this.#stream.on('end', () => this.#finish());
    this.#stream.on('error', (error) => {
      const isRefused = this.#stream.rstCode === REFUSED_STREAM;
      this.#lost(
        isRefused ? 'it takes no calls now; its /readyz says why' : describe(error),
        error,
      );
    });
    this.#stream.on('close', () => this.#lost('the stream was closed'));
    this.#pingTimer = this.#pingLater();
  }

  send(message: Uint8Array): void {
    if (!this.#isOver) this.#upload.send(frameOf(message));
  }

  /** Bytes of messages that are not known to have arrived. */
  get unsentBytes(): number {
    return this.#upload.unsentBytes;
  }

  /**
   * Suspends `onMessage` until `resume`, except for messages already received. Has no effect once
   * the server has sent everything. The rest is then in memory, and is safer with the owner than on
   * a connection that may break.
   */
  pause(): void {
    if (this.#status === null) this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Nothing more will be sent. */
  endSending(): void {
    this.#upload.end();
  }

  /** If false, the server cannot have accepted any request yet. */
  get isGreeted(): boolean {
    return this.#isGreeted;
  }

  /** Ends the call and its connection at once; no more handlers are called. Safe to call twice. */
  close(): void {
    this.#isOver = true;
    this.#pingTimer.cancel();
    this.#ping.stop();
    this.#session.destroy();
    this.#dialled.socket.destroy();
  }

  #onResponse(headers: http2.IncomingHttpHeaders & http2.IncomingHttpStatusHeader): void {
    const status = headers[':status'];
    const type = headers['content-type'] ?? 'nothing';
    if (status !== 200 || !type.startsWith('application/grpc')) {
      this.#bad(`answered with HTTP status ${status} and ${type}, not with gRPC`);
      return;
    }
    this.#isAnswering = true;
    // A refusal may come in the first and only headers (Trailers-Only).
    if (headers['grpc-status'] !== undefined) this.#onStatus(headers);
  }

  #onData(chunk: Uint8Array): void {
    this.#ping.heard();
    try {
      for (const message of this.#frames.push(chunk)) {
        if (this.#isOver) return;
        this.#handlers.onMessage(message);
      }
      if (this.#frames.isInside) this.#handlers.onProgress?.();
    } catch (error) {
      if (!(error instanceof FrameError)) throw error;
      this.#bad(`sent ${error.message}`, error);
    }
  }

  /** The status can overtake unread data, so it is evaluated after all data is delivered. */
  #onStatus(headers: http2.IncomingHttpHeaders): void {
    this.#status = {
      code: String(headers['grpc-status'] ?? 'missing'),
      message: percentDecoded(String(headers['grpc-message'] ?? '')),
      quorateCode: headers['quorate-code']?.toString() ?? null,
    };
    this.#stream.resume();
  }

  /** Called once all data is delivered. */
  #finish(): void {
    const status = this.#status;
    if (status === null) this.#lost('the stream was closed without a status');
    else if (status.code !== OK) this.#refused(status);
    else if (this.#frames.isInside) this.#bad('ended the stream inside a message');
    else this.#end(null);
  }

  #refused(status: GrpcStatus): void {
    const { code, message } = status;
    const accessCode = accessCodeOf(status);
    const said = `gRPC status ${code}: ${message}`;
    if (accessCode !== null) this.#end(denialBy(this.#place, accessCode, message));
    else if (code === UNIMPLEMENTED) this.#bad(`does not serve Quorate: ${said}; ${FOR_ETCD}`);
    else this.#end(this.#lossOf(said));
  }

  #bad(said: string, cause?: Error): void {
    this.#end(new KvError('BAD_PEER', `${this.#place}: ${said}`, { cause }));
  }

  /** The connection or stream broke. Prefers the server's error, if it sent one. */
  #lost(said: string, cause?: Error): void {
    if (this.#status !== null && this.#status.code !== OK) this.#refused(this.#status);
    else this.#end(this.#lossOf(said, cause));
  }

  #lossOf(said: string, cause?: Error): KvError {
    const code = this.#isAnswering ? 'CONNECTION_LOST' : 'UNREACHABLE';
    const why = this.#isGreeted ? said : (this.#dialled.problem(cause ?? null) ?? said);
    return new KvError(code, `${this.#place}: ${why}`, { cause });
  }

  #end(error: KvError | null): void {
    if (this.#isOver) return;
    this.close();
    this.#handlers.onEnd(error, this.#status);
  }

  #pingLater(): Timer {
    return this.#clock.setTimer(CLERK_LIMITS.pingIntervalMs, () => {
      this.#pingTimer = this.#pingLater();
      if (this.#session.connecting || this.#session.destroyed) return;
      const isSent = this.#session.ping((error) => {
        if (error === null) this.#ping.stop();
      });
      // If this PING was not sent, many others are already in flight.
      if (isSent) this.#ping.listen();
    });
  }
}

function describe(error: Error & { readonly code?: unknown }): string {
  // A stream that waited for its connection only says that it was cancelled.
  if (error.code === 'ERR_HTTP2_STREAM_CANCEL' && error.cause instanceof Error) {
    return describe(error.cause);
  }
  // Node leaves the message empty when it tried several addresses of one name.
  const said = error.message !== '' ? error.message : String(error.code ?? error.name);
  return error.code === 'ECONNREFUSED' ? `${said}: no member listens there` : said;
}

/** gRPC percent-encodes everything but printable ASCII. Undecodable text is left unchanged. */
function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch (error) {
    if (error instanceof URIError) return text;
    throw error;
  }
}
