import type { Caller } from '../../api/index.ts';
import { ETCD_EXCHANGES } from '../../etcd/index.ts';
import {
  GRPC_STATUS,
  type GrpcBidiMethod,
  type GrpcCall,
  GrpcError,
  type GrpcMethod,
  type GrpcReply,
  type GrpcStream,
} from '../../grpc/index.ts';
import type { Audit } from './audit.ts';
import { isRefusal } from './audit-choice.ts';
import { ClerkDeeds, EXECUTE } from './audit-clerk.ts';
import { listsAlarms, targetOf } from './audit-target.ts';

const LOGIN = '/etcdserverpb.Auth/Authenticate';

/** The user of each call, as the gate has found it. */
export class Callers {
  readonly #users = new WeakMap<GrpcCall, string>();
  readonly #refusals = new WeakMap<GrpcCall, unknown>();
  readonly #isUser: (name: string) => boolean;

  /** `isUser`: whether there is a user of that name. Default: there always is. */
  constructor(isUser: (name: string) => boolean = () => true) {
    this.#isUser = isUser;
  }

  /** The target of a request. An unknown user name may be a password in the wrong place. */
  targetOf(method: string, request: Uint8Array): string | undefined {
    const target = targetOf(method, request);
    if (method !== LOGIN || target === undefined) return target;
    const login = ETCD_EXCHANGES.get(LOGIN)?.request.decode(request) as { name: string };
    return this.#isUser(login.name) ? target : 'unknown';
  }

  saw(call: GrpcCall, { user }: Caller): void {
    this.#users.set(call, user);
  }

  /** Notes that the login was refused. A stream may stay open anyway. */
  refused(call: GrpcCall, error: unknown): void {
    this.#refusals.set(call, error);
  }

  /** Null: nobody refused the login. */
  refusalOf(call: GrpcCall): unknown {
    return this.#refusals.get(call) ?? null;
  }

  userOf(call: GrpcCall): string | null {
    return this.#users.get(call) ?? null;
  }
}

const NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(GRPC_STATUS).map(([name, code]) => [code, name]),
);

/**
 * Wraps the methods so that each call or stream is recorded when it ends. A clerk's commands are
 * recorded one by one, when they are answered.
 */
export function auditedMethods(
  methods: ReadonlyMap<string, GrpcMethod>,
  audit: Audit,
  callers: Callers,
): ReadonlyMap<string, GrpcMethod> {
  const follow = (call: GrpcCall, request: Uint8Array | null): Finish => {
    const { path: method, remote } = call;
    // Read now, because the bytes may not stay valid.
    const target = request === null ? undefined : callers.targetOf(method, request);
    const sortedAs = request !== null && listsAlarms(method, request) ? STATUS : method;
    const more = target === undefined ? { sortedAs } : { sortedAs, target };
    let isDone = false;
    return (error) => {
      if (isDone) return;
      isDone = true;
      const outcome = outcomeOf(error ?? callers.refusalOf(call));
      // Each command on this stream has a record of its own.
      if (method === EXECUTE && outcome === 'OK') return;
      audit.record({ user: callers.userOf(call), remote, method, outcome, ...more });
    };
  };
  const deedsOf = (call: GrpcCall): ClerkDeeds => {
    const { path: method, remote } = call;
    return new ClerkDeeds((deed, status) => {
      const outcome = nameOf(status);
      audit.record({ user: callers.userOf(call), remote, method, outcome, ...deed });
    });
  };
  return new Map(
    [...methods].map(([path, method]) => {
      // Health checks, for example.
      if (!audit.follows(path)) return [path, method];
      const followedMethod = followed(method, follow);
      const isClerk = path === EXECUTE && followedMethod.type === 'bidi';
      return [path, isClerk ? withDeeds(followedMethod, deedsOf) : followedMethod];
    }),
  );
}

function withDeeds(
  method: GrpcBidiMethod,
  deedsOf: (call: GrpcCall) => ClerkDeeds,
): GrpcBidiMethod {
  return {
    type: method.type,
    open(call, stream) {
      const deeds = deedsOf(call);
      const handlers = method.open(
        call,
        streamWith(stream, {
          send(message) {
            deeds.answered(message);
            stream.send(message);
          },
          end(error) {
            // None of the commands of a refused caller was executed.
            if (isRefusal(outcomeOf(error))) deeds.forget();
            stream.end(error);
          },
        }),
      );
      return {
        onMessage(message) {
          deeds.asked(message);
          handlers.onMessage(message);
        },
        onEnd: () => handlers.onEnd(),
        onDrain: () => handlers.onDrain?.(),
        onClosed() {
          deeds.ended();
          handlers.onClosed();
        },
        onStopping: () => handlers.onStopping(),
      };
    },
  };
}

/** `error` is null on success. Only the first call counts. */
type Finish = (error: unknown) => void;

/** Monitors list alarms all the time, so that call has the audit level of `Status`. */
const STATUS = '/etcdserverpb.Maintenance/Status';

function followed(
  method: GrpcMethod,
  follow: (call: GrpcCall, request: Uint8Array | null) => Finish,
): GrpcMethod {
  switch (method.type) {
    case 'unary':
      return {
        type: method.type,
        handle(request, call, reply) {
          const finish = follow(call, request);
          heard(finish, () => method.handle(request, call, replyThat(reply, finish)));
        },
      };
    case 'serverStream':
      return {
        type: method.type,
        open(request, call, stream) {
          const finish = follow(call, request);
          return heard(finish, () => method.open(request, call, streamThat(stream, call, finish)));
        },
      };
    case 'bidi':
      return {
        type: method.type,
        open(call, stream) {
          const finish = follow(call, null);
          return heard(finish, () => method.open(call, streamThat(stream, call, finish)));
        },
      };
    case 'clientStream':
      throw new Error('no service has such a method');
    default:
      return method satisfies never;
  }
}

function outcomeOf(error: unknown): string {
  if (error === null) return 'OK';
  return error instanceof GrpcError ? nameOf(error.code) : 'INTERNAL';
}

function nameOf(status: number): string {
  return NAMES.get(status) ?? String(status);
}

function heard<T>(finish: Finish, run: () => T): T {
  try {
    return run();
  } catch (error) {
    finish(error);
    throw error;
  }
}

function replyThat(reply: GrpcReply, finish: Finish): GrpcReply {
  return {
    answer(response) {
      finish(null);
      reply.answer(response);
    },
    answerFrom(source) {
      finish(null);
      reply.answerFrom(source);
    },
    fail(error) {
      finish(error);
      reply.fail(error);
    },
  };
}

function streamThat(stream: GrpcStream, call: GrpcCall, finish: Finish): GrpcStream {
  // The client may leave before the server ends the stream.
  call.signal.addEventListener('abort', () => finish(null), { once: true });
  return streamWith(stream, {
    end(error) {
      finish(error);
      stream.end(error);
    },
  });
}

/** The stream with some of its methods replaced. */
export function streamWith(
  stream: GrpcStream,
  changes: Partial<Pick<GrpcStream, 'send' | 'end' | 'pause' | 'resume'>>,
): GrpcStream {
  return {
    send: (message) => stream.send(message),
    end: (error) => stream.end(error),
    get bufferedBytes() {
      return stream.bufferedBytes;
    },
    get isCrowded() {
      return stream.isCrowded;
    },
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    ...changes,
  };
}
