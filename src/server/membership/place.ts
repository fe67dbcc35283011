import { advise } from '../../advice/index.ts';
import type { KnownMembers, MemberRecord } from '../../api/index.ts';
import type { MemberId } from '../../raft/index.ts';
import { isSameUrl } from '../settings/url.ts';
import type { Membership } from './membership.ts';

/*
 * Decides how a member with an empty directory starts; docs/internals/decisions/0015 has the
 * reasons.
 */

/** The smallest cluster in which the others can replace one member's lost data. */
export const REJOIN_MEMBERS_MIN = 3;

/** A member with an empty directory, as its flags describe it. */
export interface Seeker {
  readonly name: string;
  /** Where the others reach it. */
  readonly peerUrls: readonly string[];
  /** The cluster that its flags would found; null if they found none. */
  readonly founding: Membership | null;
  /** The cluster that an earlier start found for this directory; null if there is none. */
  readonly noted: Membership | null;
  /** It was given `--join`. */
  readonly mayJoin: boolean;
}

export type Plan =
  /** Start with the ids from the flags. A founder of three or more still asks for terms first. */
  | { readonly type: 'found' }
  /** Ask to be added. `self`: its own record, from before the disk was lost. */
  | { readonly type: 'join'; readonly self: MemberRecord | null }
  /** Take the recorded id again, by the rules of decision 0007. */
  | { readonly type: 'return'; readonly membership: Membership }
  /** `membership`: the cluster that this directory belongs to from now on, if that is certain. */
  | { readonly type: 'wait'; readonly line: string; readonly membership: Membership | null }
  /** The cluster has no place for this member, and it may not ask for one. */
  | { readonly type: 'unlisted' };

/** The member's own record. During a replacement at one address, that of the successor. */
export function recordOf(
  { name, peerUrls, founding }: Pick<Seeker, 'name' | 'peerUrls' | 'founding'>,
  { clusterId, members }: KnownMembers,
): MemberRecord | null {
  const here = members.filter(
    (member) =>
      (member.name === name || member.name === '') &&
      member.peerUrls.some((url) => peerUrls.some((own) => isSameUrl(url, own))),
  );
  const ownId = founding?.clusterId === clusterId ? founding.memberId : null;
  return (
    here.find(({ role }) => role !== 'voter') ??
    here[0] ??
    members.find(({ memberId }) => memberId === ownId) ??
    null
  );
}

/** Whether the flags or the directory name this cluster by its id. */
export function isOwnCluster({ founding, noted }: Seeker, clusterId: bigint): boolean {
  return clusterId === founding?.clusterId || clusterId === noted?.clusterId;
}

/** Whether a member of `--initial-cluster` is in this cluster, whatever its id is. */
export function hasFounder({ founding }: Seeker, known: KnownMembers): boolean {
  const isListed = (founder: Pick<Seeker, 'name' | 'peerUrls'>): boolean =>
    recordOf({ ...founder, founding: null }, known) !== null;
  return founding?.members.some(isListed) ?? false;
}

/** Whether the directory allows a new cluster: it has never belonged to another one. */
export function mayFound({ founding, noted }: Seeker): boolean {
  if (founding === null) return false;
  return noted === null || (noted.memberId === founding.memberId && isUnchanged(founding, noted));
}

/**
 * The plan for a cluster that runs.
 * @param mayReplace false after the cluster has refused to replace this member
 */
export function planIn(known: KnownMembers, seeker: Seeker, mayReplace: boolean): Plan {
  const { founding, mayJoin } = seeker;
  const self = recordOf(seeker, known);
  if (!mayJoin && !isOwnCluster(seeker, known.clusterId)) {
    return { type: 'wait', line: otherClusterLine(known, self), membership: null };
  }
  if (self?.role !== 'voter') return mayJoin ? { type: 'join', self } : { type: 'unlisted' };
  const isFounder = founding?.memberId === self.memberId && isUnchanged(founding, known);
  const isLarge = votersOf(known).length >= REJOIN_MEMBERS_MIN;
  const hasRun = self.clientUrls.length > 0;
  // A new id is safer than the old one, because the old directory may still turn up.
  if (mayJoin && mayReplace && isLarge && (hasRun || !isFounder)) return { type: 'join', self };
  if (isFounder) return { type: 'found' };
  const membership = membershipIn(known, self.memberId);
  if (isLarge) return { type: 'return', membership };
  return { type: 'wait', line: noMajorityLine(known, self), membership };
}

/** The cluster as one of its members stores it. */
export function membershipIn(known: KnownMembers, memberId: MemberId): Membership {
  const { clusterId, members, firstVoters } = known;
  return { clusterId, memberId, token: null, members, firstVoters };
}

/** A client URL of another member, for advice. */
export function joinUrlIn({ members }: KnownMembers, self: MemberId | null): string {
  const others = members.filter(({ memberId }) => memberId !== self);
  return others.flatMap(({ clientUrls }) => clientUrls.slice(0, 1)).join(',') || 'URL';
}

type Listed = Pick<Membership, 'clusterId' | 'members'>;

function isUnchanged(founding: Listed, now: Listed): boolean {
  // A sole founder asks nobody for terms, so a stale list of a learner must not let it start.
  if (founding.members.length === 1 && now.members.length > 1) return false;
  const voters = String(votersOf(now));
  return founding.clusterId === now.clusterId && String(votersOf(founding)) === voters;
}

function votersOf({ members }: Listed): string[] {
  return members
    .flatMap(({ role = 'voter', memberId }) => (role === 'voter' ? `${memberId}` : []))
    .sort();
}

function otherClusterLine(known: KnownMembers, self: MemberRecord | null): string {
  return (
    `a running cluster (${known.clusterId.toString(16)}) uses these addresses, but the flags ` +
    'describe another one. To begin a new cluster, stop the members of the running one. ' +
    `Otherwise ${advise('addJoin', { url: joinUrlIn(known, self?.memberId ?? null) })}`
  );
}

function noMajorityLine({ members }: KnownMembers, self: MemberRecord): string {
  const others = members.filter((member) => member !== self);
  const survivor = others.find(({ role }) => role === 'voter') ?? others[0];
  const next = advise('recover', { name: survivor?.name || 'NAME', directory: 'DIR' });
  return `this member has lost its data, and the cluster has no majority without it: ${next}`;
}
