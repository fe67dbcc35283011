import {
  type ChangeMembersResult,
  decodeChangeMembers,
  decodeMemberReply,
  decodeMoveLeader,
  encodeChangeMembersResult,
  encodeMemberRequest,
  encodeMembers,
  encodeMoveLeaderResult,
  type MoveLeaderResult,
} from '../../api/index.ts';
import { GrpcError, type GrpcMethod, unaryMethod } from '../../grpc/index.ts';
import type { Clock } from '../../io/index.ts';
import { DecodeError } from '../../lib/index.ts';
import type { Member } from '../member/member.ts';

type Served = Pick<Member, 'members' | 'etcd' | 'handOver' | 'status'>;

export interface MembersMethodsOptions {
  readonly member: Served;
  readonly clock: Clock;
}

/** Leadership moves within an election timeout, or not at all. */
const MOVES_WITHIN_MS = 5_000;
const LOOK_MS = 10;

/** The methods of `quorate.v1.Maintenance` that are about the members, by path. */
export function membersMethods(options: MembersMethodsOptions): ReadonlyMap<string, GrpcMethod> {
  const { member } = options;
  return new Map([
    ['/quorate.v1.Maintenance/Members', unaryMethod(async () => encodeMembers(member.members))],
    [
      '/quorate.v1.Maintenance/ChangeMembers',
      unaryMethod(async (request) => encodeChangeMembersResult(await change(member, request))),
    ],
    [
      '/quorate.v1.Maintenance/MoveLeader',
      unaryMethod(async (request) =>
        encodeMoveLeaderResult(await moveLeader(options, decoded(decodeMoveLeader, request))),
      ),
    ],
  ]);
}

async function change({ etcd }: Served, request: Uint8Array): Promise<ChangeMembersResult> {
  const wanted = encodeMemberRequest(decoded(decodeChangeMembers, request));
  const answer = await new Promise<Uint8Array>((resolve) => {
    etcd.service.execute(wanted, resolve);
  });
  return decodeMemberReply(answer) ?? { type: 'failed', answer };
}

async function moveLeader(
  { member, clock }: MembersMethodsOptions,
  to: bigint,
): Promise<MoveLeaderResult> {
  const { memberId, role, leader: known } = member.status();
  if (role !== 'leader') {
    if (known !== null && known.memberId !== memberId) return { type: 'elsewhere', leader: known };
    return { type: 'refused', text: 'no member leads now: ask again' };
  }
  if (to === memberId) return { type: 'moved', leader: to };
  const problem = to === 0n ? null : refusalOfHeir(member, to);
  if (problem !== null) return { type: 'refused', text: problem };
  if (to === 0n) await member.handOver();
  const endMs = clock.nowMs() + MOVES_WITHIN_MS;
  while (clock.nowMs() < endMs) {
    const leader = member.status().leader?.memberId;
    if (leader !== undefined && leader !== memberId) return { type: 'moved', leader };
    if (to === 0n && leader === memberId) break;
    await new Promise<void>((resolve) => clock.setTimer(LOOK_MS, resolve));
  }
  return {
    type: 'refused',
    text: `${nameOf(member, memberId)} is still the leader: ${whyNot(member)}`,
  };
}

/** Starts handing over to that member, or returns the reason why it cannot. */
function refusalOfHeir({ members, etcd }: Served, to: bigint): string | null {
  const heir = members.members.find(({ memberId }) => memberId === to);
  if (heir === undefined) return `there is no member ${to.toString(16)}`;
  if (heir.role !== 'voter') {
    const advice = heir.role === 'learner' ? ': promote it first' : ' until it has caught up';
    return `${nameOf({ members }, to)} cannot lead: it has no vote${advice}`;
  }
  return etcd.transferLeadership(to) ? null : `${nameOf({ members }, to)} cannot take over now`;
}

function whyNot({ members }: Served): string {
  const voters = members.members.filter(({ role }) => role === 'voter');
  return voters.length === 1
    ? 'there is no other voter'
    : 'nobody took over in time, so the others may not be reachable';
}

function nameOf({ members }: Pick<Served, 'members'>, id: bigint): string {
  const name = members.members.find(({ memberId }) => memberId === id)?.name ?? '';
  return name === '' ? id.toString(16) : name;
}

function decoded<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T {
  try {
    return decode(bytes);
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    throw new GrpcError('INVALID_ARGUMENT', `malformed message: ${cause.message}`, { cause });
  }
}
