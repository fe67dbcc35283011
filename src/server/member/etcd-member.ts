import type { ClusterMember, MemberRecord } from '../../api/index.ts';
import type { EtcdMember, OpenState } from '../../etcd/index.ts';
import { GrpcError } from '../../grpc/index.ts';
import { StateView } from '../../kv/index.ts';
import { type EngineUsage, StoreError } from '../../store/index.ts';
import type { MemberInfo, Transport } from '../../transport/index.ts';
import type { ServerConfig } from '../config.ts';
import type { MemberFeed } from './feed.ts';
import type { Forwarder } from './forwarder.ts';
import type { ServiceParts } from './service.ts';
import type { MemberState } from './state.ts';
import type { MemberThreads } from './threads.ts';

export interface EtcdMemberParts {
  readonly config: Pick<ServerConfig, 'clusterId' | 'memberId' | 'name'>;
  /** All members, this one among them. */
  readonly members: () => readonly MemberRecord[];
  readonly service: ServiceParts;
  readonly forwarder: Forwarder;
  readonly feed: MemberFeed;
  readonly state: MemberState;
  readonly threads: MemberThreads;
  /** Bytes that the state may take; 0: no bound. */
  readonly quotaBytes: number;
  readonly isOutOfSpace: () => boolean;
  readonly disagreeing: () => readonly bigint[];
  readonly clientUrls: () => readonly string[];
  readonly openDatabase: EtcdMember['openDatabase'];
  /** Null while there is none. */
  readonly transport: () => Transport | null;
}

/** A member as etcd's clients see it. They may call any member and need not know the leader. */
export function etcdMember(parts: EtcdMemberParts): EtcdMember {
  const { config, service, forwarder, feed, state } = parts;
  const { clusterId, memberId, name } = config;
  const infoOf = (id: bigint): MemberInfo | null => {
    if (id === memberId) return { name, clientUrls: parts.clientUrls() };
    return parts.transport()?.peerInfo(id) ?? null;
  };
  const members = (): readonly ClusterMember[] =>
    parts.members().map((member) => clusterMember(member, infoOf(member.memberId)));
  const isLearner = remembered(parts.members, (all) =>
    all.some((member) => member.memberId === memberId && member.role === 'learner'),
  );
  return {
    clusterId,
    memberId,
    get lives() {
      const { life } = state.machine;
      return [life?.id, life?.previous].filter((each) => typeof each === 'string');
    },
    get isLifeProvisional() {
      return state.machine.life?.isProvisional === true;
    },
    get term() {
      return service.replica.term;
    },
    get hasLeader() {
      return service.replica.status().leader !== null;
    },
    get isLearner() {
      return isLearner();
    },
    service: {
      execute: (command, reply) => forwarder.execute(command, reply),
      read: (query, reply) => forwarder.read(query, reply),
      status: service.status,
    },
    feed,
    get auth() {
      return state.machine.auth.state;
    },
    caller: null,
    refusalOf: (need) => state.machine.refusalOf(undefined, need),
    rows: () => (service.isOpen() ? new StateView(state.store) : null),
    pastCounts: () => state.machine.pastCounts,
    defragment: () => defragment(state),
    members,
    openDatabase: parts.openDatabase,
    hashHistory: (span) => parts.threads.keys.hash(span),
    hashPassword: (password) => parts.threads.passwords.hash(password),
    verifyPassword: (...check) => parts.threads.passwords.verify(...check),
    openState: () => openState(parts, members()),
    usage: () => ({ ...usageOf(state), quotaBytes: parts.quotaBytes }),
    isOutOfSpace: parts.isOutOfSpace,
    disagreeing: parts.disagreeing,
    transferLeadership: (to) => service.replica.transferLeadership(to),
  };
}

/** Caches a derived value until its source is a different object, because every call reads it. */
function remembered<T extends object, R>(look: () => T, follow: (value: T) => R): () => R {
  let value = look();
  let result = follow(value);
  return () => {
    const present = look();
    if (present !== value) [value, result] = [present, follow(present)];
    return result;
  };
}

/** Includes unflushed bytes, which may be the whole state. */
function usageOf({ store, unflushedBytes }: MemberState): EngineUsage {
  const stored = store.usage();
  const usedBytes = stored.usedBytes + unflushedBytes;
  return { usedBytes, fileBytes: Math.max(stored.fileBytes, usedBytes) };
}

async function defragment(state: MemberState): Promise<void> {
  try {
    await state.defragment();
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    const isFull = cause instanceof StoreError && cause.code === 'FULL';
    const message = `the state was not defragmented: ${cause.message}`;
    throw new GrpcError(isFull ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION', message, { cause });
  }
}

async function openState(
  { state, service }: EtcdMemberParts,
  members: readonly ClusterMember[],
): Promise<OpenState | null> {
  const failure = await new Promise<Error | null>((resolve) => state.flush(resolve));
  if (!service.isOpen()) return null;
  if (failure !== null) throw failure;
  const view = state.store.view();
  return { state: { rows: new StateView(view), members }, close: () => view.close() };
}

/** A joining learner is listed as a voter, because it was added to become one. */
function clusterMember(member: MemberRecord, info: MemberInfo | null): ClusterMember {
  const { memberId, peerUrls, role } = member;
  const clientUrls = info?.clientUrls ?? member.clientUrls;
  const name = info?.name ?? member.name;
  return { memberId, name, peerUrls, clientUrls, isLearner: role === 'learner' };
}
