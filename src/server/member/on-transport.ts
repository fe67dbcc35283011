import type { ReplicaOptions } from '../../replica/index.ts';
import type { Transport } from '../../transport/index.ts';
import { SERVER_DEFAULTS } from '../settings/derived.ts';
import type { MemberState } from '../state/state.ts';
import type { Forwarder } from './forwarder.ts';
import type { MemberOptions } from './member-options.ts';
import { createForwarder, type ServiceParts } from './service.ts';

/* The parts of a member that send to its peers. The transport is null until it is connected. */

export function replicaOptionsOf(
  { config, io }: MemberOptions,
  { machine: { life } }: Pick<MemberState, 'machine'>,
  transport: () => Transport | null,
): Omit<ReplicaOptions, 'wal' | 'stateMachine' | 'onFailure'> {
  const own = config.members?.find(({ memberId }) => memberId === config.memberId);
  // A life that begins now has no other members yet.
  const mayHaveGrown = life?.isProvisional === false && own?.peerUrls.some(isChosen) === true;
  return {
    ...io,
    id: config.memberId,
    send: (messages) => transport()?.send(messages),
    sendBulk: (message) => transport()?.sendBulk(message) ?? false,
    timing: config.timing,
    compaction: config.compaction ?? {},
    isReachable: mayHaveGrown ? () => transport() !== null : undefined,
  };
}

/** No other machine can call the default address, or a port that the system picks. */
function isChosen(peerUrl: string): boolean {
  return peerUrl !== SERVER_DEFAULTS.listenPeerUrl && !/:0\/?$/.test(peerUrl);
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
