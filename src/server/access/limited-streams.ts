import type { GrpcBidiMethod, GrpcMethod, GrpcServerStreamMethod } from '../../grpc/index.ts';
import type { Clock, Timer } from '../../io/index.ts';
import { streamWith } from './audited.ts';
import type { Methods } from './gate.ts';
import { limitReached, type UserUsage } from './user-usage.ts';

export interface LimitedBy {
  readonly usage: UserUsage;
  readonly user: string;
  readonly clock: Pick<Clock, 'setTimer'>;
}

/**
 * etcd's methods for a user. Each request on a stream counts towards the limit. Requests beyond it
 * are delayed, because etcd's clients treat an error as the end of their watches and leases.
 */
export function limitedStreams(methods: Methods, by: LimitedBy): Methods {
  const limited = (path: string, method: GrpcMethod): GrpcMethod => {
    if (method.type === 'bidi') return limitedStream(method, by);
    return method.type === 'serverStream' && path === OBSERVE ? countedWatch(method, by) : method;
  };
  return new Map([...methods].map(([path, method]) => [path, limited(path, method)] as const));
}

/** The only stream with a single request on which a client waits for changes of keys. */
const OBSERVE = '/v3electionpb.Election/Observe';

function countedWatch(
  method: GrpcServerStreamMethod,
  { usage, user }: LimitedBy,
): GrpcServerStreamMethod {
  return {
    type: method.type,
    open(request, call, stream) {
      const handlers = method.open(request, call, stream);
      const refusal = usage.openWatch(user);
      if (refusal !== null) stream.end(limitReached(refusal));
      return {
        onDrain: () => handlers.onDrain?.(),
        onClosed() {
          if (refusal === null) usage.closeWatch(user);
          handlers.onClosed();
        },
        onStopping: () => handlers.onStopping(),
      };
    },
  };
}

function limitedStream(method: GrpcBidiMethod, { usage, user, clock }: LimitedBy): GrpcBidiMethod {
  return {
    type: method.type,
    open(call, stream) {
      let timer: Timer | null = null;
      /** Paused by the method itself. */
      let isPaused = false;
      const seen = streamWith(stream, {
        pause() {
          isPaused = true;
          stream.pause();
        },
        resume() {
          isPaused = false;
          if (timer === null) stream.resume();
        },
      });
      const waitFor = (delayMs: number): void => {
        stream.pause();
        timer ??= clock.setTimer(delayMs, () => {
          timer = null;
          if (!isPaused) stream.resume();
        });
      };
      const handlers = method.open(call, seen);
      return {
        onMessage(message) {
          const delayMs = usage.delayMs(user);
          if (delayMs > 0) waitFor(delayMs);
          handlers.onMessage(message);
        },
        onEnd: () => handlers.onEnd(),
        onDrain: () => handlers.onDrain?.(),
        onClosed() {
          timer?.cancel();
          handlers.onClosed();
        },
        onStopping: () => handlers.onStopping(),
      };
    },
  };
}
