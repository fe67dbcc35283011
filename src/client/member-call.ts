import type { KvError } from '../api/index.ts';
import { wantsLogin } from './credentials.ts';
import type { Endpoint } from './endpoint.ts';
import { GrpcCall, type GrpcHandlers, type GrpcIo } from './grpc-call.ts';
import type { GrpcStatus } from './grpc-status.ts';
import { CLERK_LIMITS } from './limits.ts';
import type { Login } from './login.ts';

/** The dependencies of a call to a member. */
export interface MemberIo extends Omit<GrpcIo, 'token'> {
  /** The login to use. If null, the call is anonymous or identified by the client certificate. */
  readonly login: Login | null;
}

/** A call to a member, with or without a login. */
export interface MemberCall
  extends Pick<
    GrpcCall,
    'send' | 'endSending' | 'pause' | 'resume' | 'close' | 'unsentBytes' | 'isGreeted'
  > {
  /** Call after the member refused the login. True if the next call will have a new token. */
  renew(): boolean;
}

/** Makes a call, after logging in if needed. */
export function callMember(
  endpoint: Endpoint,
  path: string,
  { login, ...io }: MemberIo,
  handlers: GrpcHandlers,
): MemberCall {
  if (login !== null) return new UserCall({ endpoint, path, io, login, handlers });
  return new AnonymousCall(endpoint, path, io, handlers);
}

class AnonymousCall extends GrpcCall implements MemberCall {
  renew(): boolean {
    return false;
  }
}

interface Target {
  readonly endpoint: Endpoint;
  readonly path: string;
  readonly io: GrpcIo;
  readonly login: Login;
  readonly handlers: GrpcHandlers;
}

/**
 * A call with a token. A member that refuses the token before any answer has executed nothing, so
 * the call is retried after a new login.
 */
class UserCall implements MemberCall {
  readonly #to: Target;
  #call: GrpcCall | null = null;
  #token: string | null = null;
  #cancelLogin: (() => void) | null = null;
  #logins = 0;
  /** Requests sent before the first answer. */
  #requests: Uint8Array[] = [];
  #hasEnded = false;
  #isPaused = false;
  #isAnswered = false;

  constructor(to: Target) {
    this.#to = to;
    this.#begin();
  }

  send(message: Uint8Array): void {
    if (!this.#isAnswered) this.#requests.push(message);
    this.#call?.send(message);
  }

  endSending(): void {
    this.#hasEnded = true;
    this.#call?.endSending();
  }

  pause(): void {
    this.#isPaused = true;
    this.#call?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#call?.resume();
  }

  close(): void {
    this.#cancelLogin?.();
    this.#cancelLogin = null;
    this.#call?.close();
  }

  get unsentBytes(): number {
    return this.#call?.unsentBytes ?? 0;
  }

  get isGreeted(): boolean {
    return this.#call?.isGreeted ?? false;
  }

  renew(): boolean {
    if (this.#call === null || this.#logins >= CLERK_LIMITS.loginsInRowMax) return false;
    return this.#to.login.renew(this.#token);
  }

  #begin(): void {
    const { endpoint, io, login, handlers } = this.#to;
    const { token } = login;
    if (token !== undefined) {
      this.#open(token);
      return;
    }
    this.#cancelLogin = login.ask(endpoint, io, {
      onToken: (fresh) => {
        this.#cancelLogin = null;
        this.#open(fresh);
      },
      onProgress: () => handlers.onProgress?.(),
      onFail: (error) => {
        this.#cancelLogin = null;
        handlers.onEnd(error, null);
      },
    });
  }

  #open(token: string | null): void {
    const { endpoint, path, io, handlers } = this.#to;
    this.#token = token;
    const call = new GrpcCall(
      endpoint,
      path,
      { ...io, token },
      {
        onMessage: (message) => {
          this.#isAnswered = true;
          this.#requests = [];
          handlers.onMessage(message);
        },
        onProgress: () => handlers.onProgress?.(),
        onEnd: (error, status) => this.#end(error, status),
      },
    );
    this.#call = call;
    for (const request of this.#requests) call.send(request);
    if (this.#hasEnded) call.endSending();
    if (this.#isPaused) call.pause();
  }

  #end(error: KvError | null, status: GrpcStatus | null): void {
    const isRefused = error !== null && !this.#isAnswered && wantsLogin(error.code);
    if (isRefused && this.renew()) {
      this.#logins++;
      this.#call = null;
      this.#begin();
      return;
    }
    this.#to.handlers.onEnd(error, status);
  }
}
