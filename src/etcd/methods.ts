import type { GrpcMethod } from '../grpc/index.ts';
import type { Clock, Random } from '../io/index.ts';
import { authMethods } from './auth-service.ts';
import { clusterMethods } from './cluster-service.ts';
import {
  type EtcdContext,
  type EtcdMember,
  type LoginRequest,
  type Methods,
  wantsLeader,
} from './context.ts';
import { electionMethods } from './election-service.ts';
import { healthMethods } from './health-service.ts';
import { kvMethods } from './kv-service.ts';
import { exceptForLearners } from './learner.ts';
import { leaseMethods } from './lease-service.ts';
import { ETCD_LIMITS, type EtcdLimits } from './limits.ts';
import { lockMethods } from './lock-service.ts';
import { maintenanceMethods } from './maintenance-service.ts';
import { refusedMethod } from './refused-method.ts';
import { Writes } from './session-writes.ts';
import { type WatcherCounts, WatchHub } from './watch-hub.ts';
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
