import { GRPC_STATUS, GrpcError, type GrpcMethod } from '../grpc/index.ts';
import type { Clock, Random } from '../io/index.ts';
import { authMethods } from './auth-service.ts';
import { clusterMethods } from './cluster-service.ts';
import {
  decoded,
  type EtcdContext,
  type EtcdMember,
  headerOf,
  type LoginRequest,
  type Methods,
  wantsLeader,
} from './context.ts';
import { electionMethods } from './election-service.ts';
import { errorOf } from './errors.ts';
import { healthMethods } from './health-service.ts';
import { kvMethods } from './kv-service.ts';
import { exceptForLearners } from './learner.ts';
import { leaseMethods } from './lease-service.ts';
import { ETCD_LIMITS, type EtcdLimits } from './limits.ts';
import { lockMethods } from './lock-service.ts';
import { maintenanceMethods } from './maintenance-service.ts';
import { WATCH_REQUEST, WATCH_RESPONSE } from './messages/watch.ts';
import { asQueueError } from './queue-method.ts';
import { Writes } from './session-writes.ts';
import { type WatcherCounts, WatchHub } from './watch-hub.ts';
import { reasonOf, refusedWatcher } from './watch-refusal.ts';
import { WatchStream } from './watch-stream.ts';

export interface EtcdOptions {
  readonly member: EtcdMember;
  readonly clock: Clock;
  readonly random: Random;
  /** Default ETCD_LIMITS. */
  readonly limits?: Partial<EtcdLimits>;
  /** Resolves with a token; rejects with a GrpcError. Default: nobody can log in. */
  readonly login?: (request: LoginRequest) => Promise<string>;
}

export interface EtcdServices {
  /** Methods by path, including grpc.health.v1. `member` is the caller's view of the member. */
  readonly methodsOf: (member: EtcdMember) => ReadonlyMap<string, GrpcMethod>;
  /** The method for a caller without a valid login. @throws the refusal for most methods. */
  readonly refusedMethod: (path: string, refusal: unknown) => GrpcMethod;
  /** Watchers and queued waiters at this member. */
  readonly watchers: () => WatcherCounts;
}

/** The methods of `etcdServices` for everybody. */
export function etcdMethods(options: EtcdOptions): ReadonlyMap<string, GrpcMethod> {
  return etcdServices(options).methodsOf(options.member);
}

export function etcdServices(options: EtcdOptions): EtcdServices {
  const shared: EtcdContext = {
    ...options,
    limits: { ...ETCD_LIMITS, ...options.limits },
  };
  const hub = new WatchHub(shared);
  const methodsOf = (member: EtcdMember) => methodsBy({ ...shared, member }, hub);
  return {
    methodsOf,
    refusedMethod: (path, refusal) => refusedMethod(shared, path, refusal),
    watchers: () => hub.count(),
  };
}

function methodsBy(context: EtcdContext, hub: WatchHub): ReadonlyMap<string, GrpcMethod> {
  const writes = new Writes(context);
  const services: Readonly<Record<string, Methods>> = {
    'etcdserverpb.KV': kvMethods(context, writes),
    'etcdserverpb.Lease': leaseMethods(context, writes),
    'etcdserverpb.Watch': watchMethods(context, hub),
    'etcdserverpb.Cluster': clusterMethods(context),
    'etcdserverpb.Maintenance': maintenanceMethods(context),
    'etcdserverpb.Auth': authMethods(context),
    'v3lockpb.Lock': lockMethods(context, hub),
    'v3electionpb.Election': electionMethods(context, hub),
    'grpc.health.v1.Health': healthMethods(context),
  };
  return new Map(
    Object.entries(services).flatMap(([service, methods]) =>
      Object.entries(exceptForLearners(context, methods)).map(
        ([name, method]) => [`/${service}/${name}`, method] as const,
      ),
    ),
  );
}

/** etcdserverpb.Watch */
function watchMethods(context: EtcdContext, hub: WatchHub): Methods {
  return {
    Watch: {
      type: 'bidi',
      open(call, stream) {
        return new WatchStream(context, { hub, stream, wantsLeader: wantsLeader(call) });
      },
    },
  };
}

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
function refusedMethod(context: EtcdContext, path: string, refusal: unknown): GrpcMethod {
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
