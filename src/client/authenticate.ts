import { KvError } from '../api/index.ts';
import type { Timer } from '../io/index.ts';
import { DecodeError, MessageType, member, string } from '../lib/index.ts';
import { type Endpoint, endpointText } from './endpoint.ts';
import { GrpcCall, type GrpcIo } from './grpc-call.ts';
import type { GrpcStatus } from './grpc-status.ts';
import { CLERK_LIMITS } from './limits.ts';

const REQUEST = new MessageType('AuthenticateRequest', { user: string(1), password: string(2) });
const RESPONSE = new MessageType('AuthenticateResponse', { token: member(string(2)) });
const FAILED_PRECONDITION = '9';

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** Progress reports and cancellation for a login. */
export interface LoginWait {
  readonly signal: AbortSignal;
  /** Reports that the member is alive while it checks the password. */
  onProgress(): void;
}

/**
 * Asks a member for a token, as etcd's clients do. Null if it requires no login.
 * @throws KvError: LOGIN_REQUIRED for a wrong user or password; UNREACHABLE, CONNECTION_LOST or
 *   BAD_PEER if another member may work; CANCELLED_NOT_APPLIED if the signal aborts.
 */
export function authenticate(
  endpoint: Endpoint,
  io: GrpcIo,
  credentials: Credentials,
  { signal, onProgress }: LoginWait,
): Promise<string | null> {
  const place = endpointText(endpoint);
  return new Promise((resolve, reject) => {
    let token: string | null = null;
    let timer: Timer | null = null;
    const end = (error: KvError | null): void => {
      timer?.cancel();
      signal.removeEventListener('abort', cancel);
      call.close();
      if (error === null) resolve(token);
      else reject(error);
    };
    const cancel = (): void => end(new KvError('CANCELLED_NOT_APPLIED', 'the login was cancelled'));
    /** Connecting has its own timeout. The member's time for the login starts at the greeting. */
    const wait = (restMs: number): void => {
      timer = io.clock.setTimer(CLERK_LIMITS.loginBeatMs, () => {
        if (call.isGreeted) onProgress();
        const leftMs = restMs - CLERK_LIMITS.loginBeatMs;
        if (leftMs > 0) wait(leftMs);
        else end(new KvError('UNREACHABLE', `${place}: no answer to the login`));
      });
    };
    const call = new GrpcCall(endpoint, '/etcdserverpb.Auth/Authenticate', io, {
      onMessage(message) {
        token = readToken(message);
      },
      onProgress,
      onEnd(error, status) {
        if (status !== null && isNotEnabled(status)) end(null);
        else if (error !== null) end(failureOf(error, status, credentials.user));
        else if (token === null) end(new KvError('BAD_PEER', `${place}: the login gave no token`));
        else end(null);
      },
    });
    signal.addEventListener('abort', cancel);
    call.send(REQUEST.encode(credentials));
    call.endSending();
    wait(CLERK_LIMITS.loginTimeoutMs);
    if (signal.aborted) cancel();
  });
}

/** Null if the answer has no token or is malformed. */
function readToken(message: Uint8Array): string | null {
  try {
    return RESPONSE.decode(message).token;
  } catch (error) {
    if (error instanceof DecodeError) return null;
    throw error;
  }
}

function isNotEnabled({ code, message }: GrpcStatus): boolean {
  return code === FAILED_PRECONDITION && message.endsWith('authentication is not enabled');
}

/** etcd uses different codes, but the same text, for a wrong password and a user without one. */
const DENIED = /(authentication failed, |(?=too many wrong passwords))(?<why>.*)$/;

function failureOf(error: KvError, status: GrpcStatus | null, user: string): KvError {
  const why = DENIED.exec(status?.message ?? '')?.groups?.['why'];
  if (why !== undefined) {
    const said = `cannot log in as ${JSON.stringify(user)}: ${why}`;
    return new KvError('LOGIN_REQUIRED', said, { cause: error });
  }
  // A lost login leaves no outcome in doubt, because the actual call was not sent.
  if (error.code !== 'CONNECTION_LOST') return error;
  return new KvError('UNREACHABLE', error.message, { cause: error });
}
