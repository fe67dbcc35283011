import type { ReplicaOptions } from '../../replica/index.ts';
import type { Transport } from '../../transport/index.ts';
import type { MemberState } from '../state/state.ts';
import type { Forwarder } from './forwarder.ts';
import type { MemberOptions } from './member-options.ts';
import { createForwarder, type ServiceParts } from './service.ts';

/* The parts of a member that send to its peers. The transport is null until it is connected. */

export function replicaOptionsOf(
  { config, io }: MemberOptions,
  transport: () => Transport | null,
): Omit<ReplicaOptions, 'wal' | 'stateMachine' | 'onFailure'> {
  return {
    ...io,
    id: config.memberId,
    send: (messages) => transport()?.send(messages),
    sendBulk: (message) => transport()?.sendBulk(message) ?? false,
    timing: config.timing,
    compaction: config.compaction ?? {},
  };
}

export function openForwarder(
  { config, io }: MemberOptions,
  parts: ServiceParts,
  state: Pick<MemberState, 'appliedIndex'>,
  transport: () => Transport | null,
): Forwarder {
  return createForwarder(parts, {
    memberId: config.memberId,
    clock: io.clock,
    random: io.random,
    requestTimeoutMs: config.timing.requestTimeoutMs,
    send: (message) => transport()?.sendBulk(message) ?? false,
    isConnected: (id) => transport()?.connectedPeers().includes(id) ?? false,
    appliedIndex: () => state.appliedIndex,
  });
}
