import {
  decodeSnapshotChunk,
  encodeSnapshotRequest,
  KvError,
  type SnapshotChunk,
} from '../api/index.ts';
import { type Clock, onAbort, systemClock } from '../io/index.ts';
import { DecodeError } from '../lib/index.ts';
import { expectObject, expectSignal } from './arguments.ts';
import type { ClerkAuth } from './credentials.ts';
import { type ClerkTls, type Dial, dialer } from './dial.ts';
import { eitherOf } from './either-signal.ts';
import { type Endpoint, endpointText } from './endpoint.ts';
import { forCaller } from './for-caller.ts';
import { Leavable } from './leavable.ts';
import { CLERK_LIMITS } from './limits.ts';
import { type Login, loginOf } from './login.ts';
import { callMember, type MemberCall } from './member-call.ts';
import { screenOf } from './option-names.ts';
import { checkOptions } from './options.ts';
import { Silence } from './silence.ts';
import { SnapshotLength } from './snapshot-length.ts';

export type { SnapshotChunk };

export interface FetchSnapshotOptions {
  /** Members' client addresses, as for a clerk. The first that answers is used. */
  readonly endpoints: string | readonly string[];
  /** For `https` endpoints, as for a clerk. */
  readonly tls?: ClerkTls;
  /** The same as a clerk's `auth`. Pass a `Login` to share one login between calls. */
  readonly auth?: ClerkAuth | Login;
  /**
   * Take the member's local state, even without a leader. Otherwise the snapshot includes every
   * write acknowledged before the call. Default: false.
   */
  readonly local?: boolean;
  /** How long the member may be silent, milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** Default: the system clock. */
  readonly clock?: Clock;
}

/**
 * Streams one member's current state (docs/internals/SNAPSHOT.md) while writes continue. The member
 * waits for a slow reader, but gives up after 30 s without progress. The stream ends without an
 * error only if all bytes arrived. Use the snapshot's checksums to verify them.
 * @throws KvError: INVALID_ARGUMENT, UNREACHABLE, CONNECTION_LOST, BAD_PEER; DEADLINE_NOT_APPLIED
 *   on timeout; CANCELLED_NOT_APPLIED if the signal aborts.
 */
export function fetchSnapshot(
  options: FetchSnapshotOptions,
): AsyncGenerator<SnapshotChunk, void, undefined> {
  screenOf('fetchSnapshot', options);
  return new Leavable(async function* (leaving) {
    expectObject(options, 'options');
    expectSignal(options.signal);
    const either = eitherOf(options.signal, leaving);
    try {
      yield* chunksOf({ ...options, signal: either.signal });
    } finally {
      either.release();
    }
  });
}

async function* chunksOf(
  options: FetchSnapshotOptions,
): AsyncGenerator<SnapshotChunk, void, undefined> {
  const { endpoints, requestTimeoutMs: timeoutMs } = checkOptions({
    endpoints: options.endpoints,
    ...(options.tls === undefined ? {} : { tls: options.tls }),
    requestTimeoutMs: options.timeoutMs ?? CLERK_LIMITS.requestTimeoutMs,
  });
  const { local = false, signal, clock = systemClock } = options;
  const io = { clock, dial: dialer(options.tls), login: loginOf(options.auth) };
  const { incoming, first } = await firstThatAnswers(
    endpoints,
    (endpoint) => new Incoming(endpoint, { ...io, local, timeoutMs, signal: signal ?? null }),
  );
  try {
    const length = new SnapshotLength();
    for (let chunk = first; chunk !== null; chunk = await incoming.next()) {
      length.push(chunk.data);
      yield chunk;
    }
    if (!length.isWhole) throw incoming.endedEarly(length.bytes);
  } finally {
    incoming.close();
  }
}

async function firstThatAnswers(
  endpoints: readonly Endpoint[],
  open: (endpoint: Endpoint) => Incoming,
): Promise<{ incoming: Incoming; first: SnapshotChunk | null }> {
  let failure: KvError | null = null;
  for (const endpoint of endpoints) {
    const incoming = open(endpoint);
    try {
      return { incoming, first: await incoming.next() };
    } catch (error) {
      incoming.close();
      if (!(error instanceof KvError) || error.code === 'CANCELLED_NOT_APPLIED') throw error;
      failure = error;
    }
  }
  throw failure ?? new KvError('INVALID_ARGUMENT', 'endpoints: at least one is needed');
}

interface IncomingOptions {
  readonly local: boolean;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly dial: Dial;
  readonly login: Login | null;
  readonly signal: AbortSignal | null;
}

/** One stream, with its buffered chunks. */
class Incoming {
  readonly #place: string;
  readonly #options: IncomingOptions;
  readonly #call: MemberCall;
  readonly #silence: Silence;
  readonly #waiting: SnapshotChunk[] = [];
  #waitingBytes = 0;
  #isPaused = false;
  /** 'complete' or the error; null while the stream runs. */
  #end: 'complete' | KvError | null = null;
  /** Wakes the reader that waits for the next chunk. */
  #wake: (() => void) | null = null;

  constructor(endpoint: Endpoint, options: IncomingOptions) {
    this.#place = endpointText(endpoint);
    this.#options = options;
    this.#silence = new Silence(options.clock, {
      allowedMs: () => options.timeoutMs,
      onSilent: (allowedMs) => {
        const said = `${this.#place}: silent for ${allowedMs} ms`;
        this.#fail(new KvError('DEADLINE_NOT_APPLIED', said));
      },
    });
    const io = { ...options, windowBytes: CLERK_LIMITS.snapshotWindowBytes };
    this.#call = callMember(endpoint, '/quorate.v1.Maintenance/Snapshot', io, {
      onMessage: (message) => this.#take(message),
      onProgress: () => this.#silence.heard(),
      onEnd: (error) => this.#finish(error ?? 'complete'),
    });
    this.#call.send(encodeSnapshotRequest({ local: options.local }));
    this.#call.endSending();
  }

  /** The next chunk; null after a normal end. */
  async next(): Promise<SnapshotChunk | null> {
    const { signal } = this.#options;
    const cancel = (): void =>
      this.#fail(new KvError('CANCELLED_NOT_APPLIED', 'the snapshot was cancelled'));
    if (signal?.aborted === true) cancel();
    if (this.#waiting.length === 0 && this.#end === null) {
      this.#silence.listen();
      const forgetSignal = onAbort(signal, cancel);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      forgetSignal();
      this.#silence.stop();
    }
    const chunk = signal?.aborted === true ? undefined : this.#waiting.shift();
    if (chunk === undefined) return this.#ended();
    this.#waitingBytes -= chunk.data.length;
    if (this.#isPaused && this.#waitingBytes <= CLERK_LIMITS.snapshotWaitingBytesMax / 2) {
      this.#isPaused = false;
      this.#call.resume();
    }
    return chunk;
  }

  /** Error for a truncated snapshot that the member reported as complete. */
  endedEarly(bytes: number): KvError {
    const said = `${this.#place}: incomplete snapshot: it ends too early, after ${bytes} bytes`;
    return new KvError('BAD_PEER', said);
  }

  /** Closes the stream at any point. Safe to call twice. */
  close(): void {
    this.#call.close();
  }

  #ended(): null {
    if (this.#end instanceof KvError) throw forCaller(this.#end);
    return null;
  }

  #take(message: Uint8Array): void {
    try {
      const chunk = decodeSnapshotChunk(message);
      this.#waiting.push(chunk);
      this.#waitingBytes += chunk.data.length;
    } catch (cause) {
      if (!(cause instanceof DecodeError)) throw cause;
      const said = `${this.#place}: unreadable message: ${cause.message}`;
      this.#fail(new KvError('BAD_PEER', said, { cause }));
      return;
    }
    if (!this.#isPaused && this.#waitingBytes > CLERK_LIMITS.snapshotWaitingBytesMax) {
      this.#isPaused = true;
      this.#call.pause();
    }
    this.#wakeUp();
  }

  #fail(error: KvError): void {
    this.#call.close();
    this.#finish(error);
  }

  #finish(end: 'complete' | KvError): void {
    this.#end ??= end;
    this.#wakeUp();
  }

  #wakeUp(): void {
    this.#wake?.();
    this.#wake = null;
  }
}
