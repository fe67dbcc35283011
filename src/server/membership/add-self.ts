import type { MemberRecord, MemberRequest } from '../../api/index.ts';
import type { MemberId } from '../../raft/index.ts';

/** A member with an empty directory that asks a cluster to add it. */
export interface Newcomer {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The cluster's present members. */
  readonly members: readonly MemberRecord[];
  readonly replaces: MemberRecord | null;
  /** Default: as in its earlier attempt, or else false. */
  readonly isLearner?: boolean | undefined;
}

/** Whether the record is from an earlier start of this member that never became a voter. */
export function isAttempt(
  member: MemberRecord,
  name: string,
  peerUrls: readonly string[],
): boolean {
  const isNamed = member.name === name || member.name === '';
  return member.role !== 'voter' && isNamed && String(member.peerUrls) === String(peerUrls);
}

/** Whether a member that stays has the newcomer's name. */
export function isNameTaken(newcomer: Newcomer): boolean {
  const { name, members, replaces } = newcomer;
  const attempt = attemptOf(newcomer);
  return members.some((each) => each.name === name && each !== attempt && each !== replaces);
}

/** The voter that leaves when the member with this record joins again. */
export function leaverFor(
  self: MemberRecord | null,
  members: readonly MemberRecord[],
): MemberRecord | null {
  const id = self?.role === 'voter' ? self.memberId : self?.replaces;
  return members.find(({ memberId }) => memberId === id) ?? null;
}

/** Gets a new id for the newcomer. `change` carries out a request, and returns the member's id. */
export async function addSelf(
  newcomer: Newcomer,
  change: (request: MemberRequest) => Promise<MemberId>,
): Promise<{ readonly memberId: MemberId; readonly members: readonly MemberRecord[] }> {
  const { name, peerUrls, replaces } = newcomer;
  const attempt = attemptOf(newcomer);
  const isLearner = newcomer.isLearner ?? attempt?.role === 'learner';
  // The earlier attempt may have had log entries or even a vote. This directory is empty, so the
  // member cannot reuse that id.
  if (attempt !== undefined) await change({ type: 'remove', memberId: attempt.memberId });
  const leaves = replaces?.memberId ?? attempt?.replaces ?? null;
  const memberId = await change({ type: 'add', name, peerUrls, isLearner, replaces: leaves });
  const role = isLearner ? 'learner' : 'joining';
  const own = { memberId, name, peerUrls, clientUrls: [], role, replaces: leaves } as const;
  return { memberId, members: [...newcomer.members.filter((each) => each !== attempt), own] };
}

function attemptOf({ name, peerUrls, members }: Newcomer): MemberRecord | undefined {
  return members.find((member) => isAttempt(member, name, peerUrls));
}
