import type { Caller, KvService, LimitName } from '../../api/index.ts';
import {
  type EtcdMember,
  type EtcdOptions,
  etcdServices,
  type WatchCount,
  type WatcherCounts,
} from '../../etcd/index.ts';
import type { GrpcCall } from '../../grpc/index.ts';
import type { Io } from '../../io/index.ts';
import { clerkMethods } from '../doors/clerk-service.ts';
import type { Member } from '../member/member.ts';
import { membersMethods } from '../membership/members-service.ts';
import { snapshotMethods } from '../snapshots/service.ts';
import { serviceOf } from './caller-service.ts';
import { type GateParts, gatedMethods, type Methods } from './gate.ts';
import { limitedService } from './limited-service.ts';
import { limitedStreams } from './limited-streams.ts';
import { limitMethods } from './limits-service.ts';
import { UserUsage } from './user-usage.ts';

export interface ServicesParts {
  readonly member: Member;
  readonly io: Io;
  /** Client URLs of all members. Returns a new array after a change. */
  readonly memberUrls: () => readonly string[];
  readonly etcdLimits: NonNullable<EtcdOptions['limits']>;
  readonly login: Pick<GateParts, 'callerOf'> & {
    readonly authenticate: NonNullable<EtcdOptions['login']>;
  };
  /** Is told the caller of each call. */
  readonly callers: NonNullable<GateParts['callers']>;
  /** Wraps each service that clients call. */
  readonly sampled: (service: KvService) => KvService;
  /** Called for a damaged row or a bug. The member has to stop. */
  readonly onDamage: (error: Error) => void;
}

export interface Services {
  /** Behind the gate, by path. */
  readonly methods: Methods;
  /** Puts more methods behind the gate. `seen` acts as the calling user. */
  readonly gated: (methodsOf: (seen: EtcdMember) => Methods) => Methods;
  /** Watchers and queued waiters at this member. */
  readonly watchers: () => WatcherCounts;
  /** Requests refused because of a limit of their user, by limit. */
  readonly refusedByLimit: Readonly<Record<LimitName, number>>;
  /** Requests that came above their user's rate. */
  readonly deferredByLimit: () => number;
}

/** The methods of all services that a member offers, behind the gate. */
export function openServices(parts: ServicesParts): Services {
  const { member, io, memberUrls, login } = parts;
  const { clock } = io;
  const etcd = etcdServices({
    ...io,
    member: member.etcd,
    limits: parts.etcdLimits,
    login: (request) => login.authenticate(request),
  });
  // These methods do not depend on the caller, and all callers share their limits.
  const snapshots = snapshotMethods({ ...io, source: member, onDamage: parts.onDamage });
  const usage = new UserUsage(member.access, clock);
  member.held.isFlooding = (user) => usage.isFlooding(user);
  const methodsOf = (caller: Caller | undefined): Methods => {
    const seen = memberOf(parts, caller, usage);
    const service = parts.sampled(serviceOf(member.service, caller));
    const streamed = (call: GrpcCall): KvService =>
      caller === undefined
        ? service
        : limitedService(service, { usage, user: caller.user, call, onDefect: parts.onDamage });
    return new Map([
      ...clerkMethods({ service, clock, memberUrls, streamed }),
      ...membersMethods({ member: servedOf(member, seen), clock }),
      ...limitMethods({ member: seen, access: member.access }),
      ...snapshots,
      ...(caller === undefined
        ? etcd.methodsOf(seen)
        : limitedStreams(etcd.methodsOf(seen), { usage, user: caller.user, clock })),
    ]);
  };
  const callerOf: GateParts['callerOf'] = (proof) => login.callerOf(proof);
  const { refusedMethod, watchers } = etcd;
  const { access } = member;
  const { callers } = parts;
  const gate = { access, callerOf, usage, callers, refusedMethod };
  const methods = gatedMethods({ ...gate, methodsOf });
  const gated: Services['gated'] = (more) =>
    gatedMethods({ ...gate, methodsOf: (caller) => more(memberOf(parts, caller, usage)) });
  return {
    methods,
    gated,
    watchers,
    refusedByLimit: usage.refusals,
    deferredByLimit: () => usage.deferrals,
  };
}

/** A view of the member that makes every request as one user. */
function memberOf(
  { member: { etcd, access }, sampled }: ServicesParts,
  caller: Caller | undefined,
  usage: UserUsage,
): EtcdMember {
  const service = sampled(serviceOf(etcd.service, caller));
  if (caller === undefined) return withChanges(etcd, { service });
  const refusalOf: EtcdMember['refusalOf'] = (need) => access.refusalOf(caller, need);
  const { user } = caller;
  const watches: WatchCount = {
    open: () => usage.openWatch(user),
    close: () => usage.closeWatch(user),
  };
  return withChanges(etcd, { service, caller, refusalOf, watches });
}

function servedOf(member: Member, etcd: EtcdMember) {
  return {
    get members() {
      return member.members;
    },
    etcd,
    handOver: () => member.handOver(),
    status: () => member.status(),
  };
}

/** Overrides some properties. It is not a copy, because the others may change at any time. */
function withChanges<T extends object>(object: T, changes: Partial<T>): T {
  return Object.create(object, Object.getOwnPropertyDescriptors(changes)) as T;
}
