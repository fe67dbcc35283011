import type { MemberId } from '../../raft/index.ts';
import type { Transport } from '../../transport/index.ts';
import { addressTrial } from '../membership/address-trial.ts';
import { MemberChanges } from '../membership/member-changes.ts';
import type { Awaited } from '../membership/missing-founders.ts';
import type { Roster } from '../membership/roster.ts';
import type { MemberState } from '../state/state.ts';
import type { MemberOptions } from './member-options.ts';
import { encodeRefusal, type ServiceParts } from './service.ts';

interface ChangesParts {
  readonly options: MemberOptions;
  readonly service: ServiceParts;
  readonly state: MemberState;
  readonly roster: Roster;
  /** Null until the member is connected. */
  readonly transport: () => Transport | null;
  readonly isConnected: (memberId: MemberId) => boolean;
  readonly handOver: () => Promise<void>;
  readonly awaited: () => readonly Awaited[];
}

/** Connects the decisions about membership to a member's replica, state and links. */
export function openChanges(parts: ChangesParts): MemberChanges {
  const { options, service, state, roster, transport, isConnected, handOver } = parts;
  const { config, io, clientUrls } = options;
  const { replica } = service;
  const leads = (): boolean => replica.status().role === 'leader';
  return new MemberChanges({
    ...io,
    memberId: config.memberId,
    leads,
    isConnected,
    handOver,
    isStrict: config.isStrictReconfig ?? true,
    requestTimeoutMs: config.timing.requestTimeoutMs,
    electionTimeoutMs: config.timing.electionTimeoutMs,
    mayDecide: () => leads() && state.appliedTerm === replica.status().term,
    cluster: () => state.machine,
    awaited: parts.awaited,
    refusalOf: (caller) => state.machine.refusalOf(caller, 'root'),
    known: () => state.machine.members,
    first: () => roster.members,
    infoOf: (id) =>
      id === config.memberId
        ? { name: config.name, clientUrls: clientUrls() }
        : (transport()?.peerInfo(id) ?? null),
    trial: addressTrial(config, transport),
    progressOf: (id) => replica.progressOf(id),
    commitIndex: () => replica.status().commitIndex,
    propose: (command, done) => replica.propose(command, done),
    change: (change, done) => replica.changeMembers(change, done),
    encodeOutcome: (outcome) => encodeRefusal(outcome, 'command', service),
  });
}
