import { advise } from '../../advice/index.ts';
import type { MemberRecord } from '../../api/index.ts';
import type { Members } from '../../kv/index.ts';
import type { MemberId } from '../../raft/index.ts';
import type { Peer, Transport } from '../../transport/index.ts';
import { type Place, parseUrl } from '../settings/url.ts';
import type { ConfiguredMember } from './membership.ts';

/* A wrong address that costs the quorum cannot be corrected, so the leader tries it first. */

/** Builds that know this feature level send on the connections that their peers opened. */
const ANSWERS_CALLERS_LEVEL = 3;

/** The leader's links, as far as a change of address needs them. */
export interface AddressTrial {
  /** The member has answered a call of the leader, so its address works. */
  readonly isDialled: (id: MemberId) => boolean;
  /** The member has called the leader. */
  readonly isCalling: (id: MemberId) => boolean;
  /** The member's build talks to a caller that it cannot dial. */
  readonly answersCallers: (id: MemberId) => boolean;
  /** A caller may need a certificate for its recorded host. */
  readonly provesHosts: boolean;
  /** Finds out whether the member answers at the peer URLs of this record. */
  readonly probe: (member: MemberRecord, done: (isReached: boolean) => void) => void;
}

interface Leader {
  readonly memberId: MemberId;
  readonly isStrict: boolean;
  readonly trial: AddressTrial;
}

/** `transport` is null until the member is connected. */
export function addressTrial(
  config: {
    readonly peerOf?: (member: Omit<ConfiguredMember, 'role'>) => Peer;
    readonly listenPeers?: readonly Place[];
  },
  transport: () => Transport | null,
): AddressTrial {
  return {
    isDialled: (id) => transport()?.dialledPeers().includes(id) ?? false,
    isCalling: (id) => transport()?.callingPeers().includes(id) ?? false,
    answersCallers: (id) => (transport()?.lineageOf(id)?.levelMax ?? 1) >= ANSWERS_CALLERS_LEVEL,
    provesHosts: config.listenPeers?.some(({ tls }) => tls) ?? false,
    probe: (member, done) => {
      const [links, peer] = [transport(), config.peerOf?.(member)];
      // Without `peerOf`, the owner manages the links, and no recorded address is dialled.
      if (links === null || peer === undefined) done(peer === undefined);
      else links.probe(peer, done);
    },
  };
}

/**
 * Whether the quorum depends on the new address in the record `moved`. A voter that only calls the
 * leader does not count, because its own address may be wrong already.
 */
export function mustTry(moved: MemberRecord, { members }: Members, leader: Leader): boolean {
  const { memberId: self, isStrict, trial } = leader;
  const voters = members.filter(({ role }) => role === 'voter');
  // A sole voter is a quorum at any address.
  if (!isStrict || moved.role !== 'voter' || voters.length === 1) return false;
  const others = voters
    .map(({ memberId }) => memberId)
    .filter((id) => id !== moved.memberId && (id === self || trial.isDialled(id)));
  const isQuorum = (count: number): boolean => count * 2 > voters.length;
  if (isQuorum(others.length)) return false;
  if (voters.length === 2 || !isQuorum(others.length + 1)) return true;
  // The quorum needs it only while other voters are down. Its own calls may bridge that time.
  const before = voters.find(({ memberId }) => memberId === moved.memberId);
  const hosts = hostsOf(before?.peerUrls ?? []);
  const keepsHosts = hosts.every((host) => hostsOf(moved.peerUrls).includes(host));
  const isAnswered =
    moved.memberId === self ? others.every(trial.answersCallers) : trial.isCalling(moved.memberId);
  return !isAnswered || (trial.provesHosts && !keepsHosts);
}

function hostsOf(urls: readonly string[]): string[] {
  return urls.map((url) => parseUrl('--peer-urls', url).host);
}

/** The refusal for a member that did not answer at the peer URLs of this record. */
export function unansweredText({ name, memberId, peerUrls }: MemberRecord): string {
  const shown = name || memberId.toString(16);
  return (
    `${shown} does not answer at ${peerUrls.join(',')}, and the quorum depends on it: ` +
    advise('moveFirst', { name: shown })
  );
}
