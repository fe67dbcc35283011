import { ANSWER_HEADERS, refuse } from '../../dashboard/index.ts';
import { errorOf } from '../../etcd/index.ts';
import { type HttpExchange, httpStatusOf } from '../../gateway/index.ts';
import {
  type GrpcCall,
  GrpcError,
  type GrpcMethod,
  type GrpcReply,
  type GrpcStream,
  type MessageSource,
} from '../../grpc/index.ts';
import { assert } from '../../lib/index.ts';
import type { Visit } from './open.ts';

/** etcd's status for these is INVALID_ARGUMENT, but the page has to ask for a login. */
const NEEDS_LOGIN: readonly string[] = (['LOGIN_REQUIRED', 'TOKEN_OLD'] as const).map(
  (code) => errorOf({ code, message: '' }).message,
);

/** Presents a page's request as a gRPC call, so that it passes the same gate and audit log. */
export class PageCall implements GrpcReply, GrpcStream {
  readonly isCrowded = false;
  readonly #exchange: HttpExchange;
  readonly #call: GrpcCall;
  readonly #onDefect: (error: unknown) => void;
  #state: 'silent' | 'streaming' | 'ended' = 'silent';

  constructor(path: string, visit: Visit, onDefect: (error: unknown) => void) {
    const { exchange, closed: signal, stopping } = visit;
    const { remote, connection, commonName } = exchange;
    this.#exchange = exchange;
    this.#onDefect = onDefect;
    this.#call = {
      ...{ path, remote, connection, commonName, signal, stopping, timeoutMs: null },
      get isOver() {
        return signal.aborted;
      },
      get isStopping() {
        return stopping.aborted;
      },
      metadata: (name) => exchange.header(name),
      // The page has no repeated or binary headers, and reads none.
      metadataAll: () => [],
      metadataBytes: () => [],
      setHeader() {},
    };
    signal.addEventListener('abort', () => {
      this.#state = 'ended';
    });
  }

  run(method: GrpcMethod, body: Uint8Array): void {
    const call = this.#call;
    try {
      if (method.type === 'unary') return method.handle(body, call, this);
      assert(method.type === 'serverStream', 'a page sends one request');
      const handlers = method.open(body, call, this);
      if (call.signal.aborted) return handlers.onClosed();
      call.signal.addEventListener('abort', () => handlers.onClosed());
      call.stopping.addEventListener('abort', () => handlers.onStopping());
    } catch (error) {
      this.fail(error);
    }
  }

  get bufferedBytes(): number {
    return this.#exchange.bufferedBytes;
  }

  send(line: Uint8Array): void {
    if (this.#state === 'ended') return;
    if (this.#state === 'silent') this.#exchange.respond(200, ANSWER_HEADERS);
    this.#state = 'streaming';
    this.#exchange.write(line);
  }

  answer(response: Uint8Array): void {
    this.send(response);
    this.end(null);
  }

  answerFrom(source: MessageSource): void {
    source.close();
    this.fail(new Error('the dashboard has no answers in pieces'));
  }

  fail(error: unknown): void {
    if (error instanceof GrpcError) return this.end(error);
    this.#onDefect(error);
    this.end(new GrpcError('INTERNAL', 'internal error'));
  }

  end(error: GrpcError | null): void {
    const state = this.#state;
    this.#state = 'ended';
    if (state === 'ended') return;
    if (state === 'silent' && error !== null) {
      const status = NEEDS_LOGIN.includes(error.message) ? 401 : httpStatusOf(error);
      return refuse(this.#exchange, status, error.message);
    }
    if (state === 'silent' || error !== null) this.#exchange.destroy();
    else this.#exchange.end();
  }

  /** The request is complete, so there is nothing to pause. */
  pause(): void {}
  resume(): void {}
}
