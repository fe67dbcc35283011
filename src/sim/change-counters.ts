import { decodeMemberCommand, type MemberRole } from '../api/index.ts';
import type { Entry, MemberId } from '../raft/index.ts';
import type { SimMember } from './sim-member.ts';
import type { Stage } from './stage.ts';

/** Counts committed membership changes and the conditions under which they commit. */
export function countChanges({
  oracle,
  counters,
  peers,
  members,
}: Pick<Stage, 'oracle' | 'counters' | 'peers' | 'members'>): void {
  const roles = new Map<MemberId, MemberRole>();
  const circumstances: readonly [string, (member: SimMember) => boolean][] = [
    ['one was down', ({ state }) => state === 'down'],
    ['one was cut off', ({ id }) => peers.isCutOff(id)],
    ['one had lost its disk', ({ isHealthy }) => !isHealthy],
    ['one received a snapshot', ({ isReceiving }) => isReceiving],
  ];
  oracle.commitWatchers.add((entry) => {
    const change = changeIn(entry, roles);
    if (change === null) return;
    counters.add(`sometimes: ${change}`);
    for (const [words, holds] of circumstances) {
      if (members.some(holds)) counters.add(`sometimes: members changed while ${words}`);
    }
  });
}

/** Describes an entry's membership change, or null if there is none worth counting. */
function changeIn(entry: Entry, roles: Map<MemberId, MemberRole>): string | null {
  if (entry.kind !== 'confChange' || entry.change.type === 'leaveJoint') return null;
  const { change } = entry;
  const command = change.context.length === 0 ? null : decodeMemberCommand(change.context);
  const member = command?.type === 'put' ? command.member : null;
  const before = member === null ? undefined : roles.get(member.memberId);
  if (member !== null) roles.set(member.memberId, member.role);
  if (change.type === 'enterJoint') return 'member replaced';
  if (change.change.action === 'remove') return 'member removed';
  if (change.change.action === 'addLearner') {
    return member?.role === 'learner' ? 'learner added' : 'member added';
  }
  return before === 'learner' ? 'learner promoted' : 'new member got its vote';
}
