import { GRPC_STATUS, GrpcError, type GrpcMethod } from '../grpc/index.ts';
import { decoded, type EtcdContext, headerOf } from './context.ts';
import { errorOf } from './errors.ts';
import { WATCH_REQUEST, WATCH_RESPONSE } from './messages/watch.ts';
import { asQueueError } from './queue-method.ts';
import { reasonOf, refusedWatcher } from './watch-refusal.ts';

/** A client that gets one of these has to log in again. */
const LOGIN_ERRORS: ReadonlySet<number> = new Set([
  GRPC_STATUS.INVALID_ARGUMENT,
  GRPC_STATUS.UNAUTHENTICATED,
]);

/**
 * The method for a caller without a valid login. Most methods refuse the call. A Watch stream stays
 * open and refuses each watcher, because etcd's clients log in again only after that.
 * @throws the refusal, in the service's wording.
 */
export function refusedMethod(context: EtcdContext, path: string, refusal: unknown): GrpcMethod {
  if (!(refusal instanceof GrpcError)) throw refusal;
  const [, service, name] = path.split('/');
  const isQueue = service === 'v3lockpb.Lock' || service === 'v3electionpb.Election';
  if (isQueue && name !== 'Observe') throw asQueueError(refusal);
  if (service !== 'etcdserverpb.Watch' || !LOGIN_ERRORS.has(refusal.code)) throw refusal;
  return {
    type: 'bidi',
    open: (_call, stream) => ({
      onMessage(message) {
        if (decoded(WATCH_REQUEST, message).create_request === null) return;
        const header = headerOf(context, context.member.feed.revision);
        stream.send(WATCH_RESPONSE.encode({ header, ...refusedWatcher(reasonOf(refusal)) }));
      },
      onEnd() {},
      onClosed() {},
      onStopping: () => stream.end(errorOf({ code: 'STOPPING', message: '' })),
    }),
  };
}
