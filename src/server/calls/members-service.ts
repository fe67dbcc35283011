import {
  type ChangeMembersResult,
  decodeChangeMembers,
  decodeMemberReply,
  decodeMoveLeader,
  encodeChangeMembersResult,
  encodeMemberRequest,
  encodeMembers,
  encodeMoveLeaderResult,
  type MemberRequest,
  type MoveLeaderResult,
} from '../../api/index.ts';
import { NO_REQUEST, unaryHandler } from '../../grpc/index.ts';
import { type Clock, sleep } from '../../io/index.ts';
import { CONFIRMATION } from '../access/barrier.ts';
import type { MemberAdministration, MemberRequests } from '../member/faces.ts';
import type { Member } from '../member/member.ts';

export interface MembersScope {
  readonly cluster: Pick<Member, 'members' | 'handOver' | 'status' | 'service'>;
  /** As the caller sees it. */
  readonly member: Pick<MemberRequests, 'service'> &
    Pick<MemberAdministration, 'transferLeadership'>;
  readonly clock: Clock;
}

type Cluster = MembersScope['cluster'];

/** Leadership moves within an election timeout, or not at all. */
const MOVES_WITHIN_MS = 5_000;
const LOOK_MS = 10;
/** Below the time that callers wait for a list of members. */
const CONFIRMS_WITHIN_MS = 750;

/** The methods of `quorate.v1.Maintenance` that are about the members. */
export const MEMBERS = {
  Members: unaryHandler(NO_REQUEST, async (scope: MembersScope) => {
    await tryCatchingUp(scope);
    return encodeMembers(scope.cluster.members);
  }),
  ChangeMembers: unaryHandler({ decode: decodeChangeMembers }, async (scope: MembersScope, asked) =>
    encodeChangeMembersResult(await change(scope, asked)),
  ),
  MoveLeader: unaryHandler({ decode: decodeMoveLeader }, async (scope: MembersScope, to) =>
    encodeMoveLeaderResult(await moveLeader(scope, to)),
  ),
};

/** Resolves without a leader's confirmation too, because a repair needs the list of members. */
function tryCatchingUp({ cluster, clock }: MembersScope): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(CONFIRMS_WITHIN_MS, resolve);
    cluster.service.read(CONFIRMATION, () => {
      timer.cancel();
      resolve();
    });
  });
}

async function change(
  { member }: MembersScope,
  asked: MemberRequest,
): Promise<ChangeMembersResult> {
  const answer = await new Promise<Uint8Array>((resolve) => {
    member.service.execute(encodeMemberRequest(asked), resolve);
  });
  return decodeMemberReply(answer) ?? { type: 'failed', answer };
}

async function moveLeader(scope: MembersScope, to: bigint): Promise<MoveLeaderResult> {
  const { cluster: member, clock } = scope;
  const { memberId, role, leader: known } = member.status();
  if (role !== 'leader') {
    if (known !== null && known.memberId !== memberId) return { type: 'elsewhere', leader: known };
    return { type: 'refused', text: 'no member leads now: ask again' };
  }
  if (to === memberId) return { type: 'moved', leader: to };
  const problem = to === 0n ? null : refusalOfHeir(scope, to);
  if (problem !== null) return { type: 'refused', text: problem };
  if (to === 0n) await member.handOver();
  const endMs = clock.nowMs() + MOVES_WITHIN_MS;
  while (clock.nowMs() < endMs) {
    const leader = member.status().leader?.memberId;
    if (leader !== undefined && leader !== memberId) return { type: 'moved', leader };
    if (to === 0n && leader === memberId) break;
    await sleep(clock, LOOK_MS);
  }
  return {
    type: 'refused',
    text: `${nameOf(member, memberId)} is still the leader: ${whyNot(member)}`,
  };
}

/** Starts handing over to that member, or returns the reason why it cannot. */
function refusalOfHeir({ cluster: { members }, member }: MembersScope, to: bigint): string | null {
  const heir = members.members.find(({ memberId }) => memberId === to);
  if (heir === undefined) return `there is no member ${to.toString(16)}`;
  if (heir.role !== 'voter') {
    const advice = heir.role === 'learner' ? ': promote it first' : ' until it has caught up';
    return `${nameOf({ members }, to)} cannot lead: it has no vote${advice}`;
  }
  return member.transferLeadership(to) ? null : `${nameOf({ members }, to)} cannot take over now`;
}

function whyNot({ members }: Cluster): string {
  const voters = members.members.filter(({ role }) => role === 'voter');
  return voters.length === 1
    ? 'there is no other voter'
    : 'nobody took over in time, so the others may not be reachable';
}

function nameOf({ members }: Pick<Cluster, 'members'>, id: bigint): string {
  const name = members.members.find(({ memberId }) => memberId === id)?.name ?? '';
  return name === '' ? id.toString(16) : name;
}
