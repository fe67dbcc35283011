import { ERRORS, KvError } from '../api/index.ts';
import { onAbort, systemClock } from '../io/index.ts';
import { DecodeError } from '../lib/index.ts';
import type { ClerkAuth } from './credentials.ts';
import { type ClerkTls, type Dial, dialer } from './dial.ts';
import { type Endpoint, endpointText } from './endpoint.ts';
import { answerTo } from './for-caller.ts';
import type { GrpcStatus } from './grpc-status.ts';
import { CLERK_LIMITS } from './limits.ts';
import { type Login, loginOf } from './login.ts';
import { callMember } from './member-call.ts';
import { refuseUnknownOptions } from './option-names.ts';
import { checkOptions } from './options.ts';
import { Silence } from './silence.ts';

/*
 * Calls with one request and one answer, outside any session, to the first member that serves.
 */

export interface UnaryOptions {
  /** Members' client addresses, as for a clerk. The first that answers is used. */
  readonly endpoints: string | readonly string[];
  /** For `https` endpoints, as for a clerk. */
  readonly tls?: ClerkTls | undefined;
  /** As for a clerk; a `Login` for several calls. */
  readonly auth?: ClerkAuth | Login | undefined;
  /** How long a member may be silent, milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

export interface Question<T> {
  /** Path of the method. */
  readonly path: string;
  readonly request: Uint8Array;
  /** Reads the answer; throws DecodeError, or KvError for one that is a refusal. */
  readonly read: (bytes: Uint8Array) => T;
  /** Converts a method-specific status to an error. Returns null for the default handling. */
  readonly refusalOf?: (status: GrpcStatus) => KvError | null;
  /** True if a retry at another member is safe, even if the first may have accepted it. */
  readonly isRepeatable: boolean;
}

/** Extra wait, because the member reports a change's outcome after the same timeout. */
const GRACE_MS = 1_000;
/** Connecting to a dead machine hangs, so each endpoint gets only a share of the time. */
const CONNECT_MS_MIN = 500;

/**
 * Returns the answer of the first endpoint that serves the request.
 * @throws KvError: INVALID_ARGUMENT; UNREACHABLE if no member accepted the request; CONNECTION_LOST
 *   if one may have; CANCELLED_UNKNOWN; BAD_PEER; the errors of `read`.
 */
export async function askFirst<T>(options: UnaryOptions, question: Question<T>): Promise<T> {
  refuseUnknownOptions(options);
  const { endpoints, requestTimeoutMs: timeoutMs } = checkOptions({
    endpoints: options.endpoints,
    ...(options.tls === undefined ? {} : { tls: options.tls }),
    requestTimeoutMs: options.timeoutMs ?? CLERK_LIMITS.requestTimeoutMs,
  });
  const patience = {
    connectMs: Math.max(CONNECT_MS_MIN, timeoutMs / endpoints.length),
    answerMs: timeoutMs + GRACE_MS,
  };
  const asking: Asking = {
    ...patience,
    dial: dialer(options.tls),
    login: loginOf(options.auth),
    signal: options.signal ?? null,
  };
  const failures: KvError[] = [];
  for (const endpoint of endpoints) {
    try {
      return read(endpoint, question, await answerTo(askOne(endpoint, question, asking)));
    } catch (error) {
      if (!(error instanceof KvError) || !mayAskAnother(error, question)) throw error;
      failures.push(error);
    }
  }
  const [first, ...more] = failures;
  if (first === undefined) throw new Error('no endpoint was asked');
  if (more.length === 0) throw first;
  const said = failures.map(({ message }) => message).join('; ');
  throw new KvError(first.code, said, { cause: first });
}

function mayAskAnother({ code }: KvError, { isRepeatable }: Question<unknown>): boolean {
  const { outcome, retry } = ERRORS[code];
  return retry === 'elsewhere' && (isRepeatable || outcome === 'notApplied');
}

function read<T>(endpoint: Endpoint, question: Question<T>, answer: Uint8Array): T {
  try {
    return question.read(answer);
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    const said = `${endpointText(endpoint)}: unreadable message: ${cause.message}`;
    throw new KvError('BAD_PEER', said, { cause });
  }
}

interface Asking {
  /** Timeout for the endpoint's greeting. */
  readonly connectMs: number;
  /** Timeout for the answer, after the greeting. */
  readonly answerMs: number;
  readonly dial: Dial;
  readonly login: Login | null;
  readonly signal: AbortSignal | null;
}

function askOne(
  endpoint: Endpoint,
  { path, request, refusalOf }: Question<unknown>,
  { connectMs, answerMs, dial, login, signal }: Asking,
): Promise<Uint8Array> {
  const place = endpointText(endpoint);
  return new Promise((resolve, reject) => {
    let answer: Uint8Array | null = null;
    const end = (error: KvError | null): void => {
      silence.stop();
      forgetSignal();
      call.close();
      if (error === null && answer !== null) resolve(answer);
      else reject(error ?? new KvError('BAD_PEER', `${place}: no answer`));
    };
    /** A member that has greeted may have accepted the request. */
    const lost = (said: string, cause?: Error): void =>
      end(new KvError(call.isGreeted ? 'CONNECTION_LOST' : 'UNREACHABLE', said, { cause }));
    const cancel = (): void => end(new KvError('CANCELLED_UNKNOWN', 'the request was cancelled'));
    const silence = new Silence(systemClock, {
      allowedMs: () => (call.isGreeted ? answerMs : connectMs),
      onSilent: (allowedMs) => lost(`${place}: silent for ${Math.round(allowedMs)} ms`),
    });
    const handlers = {
      onMessage(message: Uint8Array) {
        answer = message.slice();
      },
      onProgress: () => silence.heard(),
      onEnd(error: KvError | null, status: GrpcStatus | null) {
        const refusal = status === null ? null : (refusalOf?.(status) ?? null);
        if (refusal !== null) end(refusal);
        else if (error?.code === 'UNREACHABLE') lost(error.message, error);
        else end(error);
      },
    };
    const call = callMember(endpoint, path, { clock: systemClock, dial, login }, handlers);
    const forgetSignal = onAbort(signal, cancel);
    silence.listen();
    call.send(request);
    call.endSending();
    if (signal?.aborted === true) cancel();
  });
}
