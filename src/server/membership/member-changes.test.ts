import { expect, test } from 'vitest';
import { decodeMemberReply, encodeMemberRequest, type MemberRecord } from '../../api/index.ts';
import { silentLog } from '../../io/index.ts';
import type { MemberId } from '../../raft/index.ts';
import { VirtualClock } from '../../replica/testing/virtual-clock.ts';
import { MemberChanges } from './member-changes.ts';

const LEADER = 1n;

/** Three voters, of which the first leads; `connected` is who can be reached now. */
function changesOf(clock: VirtualClock, connected: ReadonlySet<MemberId>): MemberChanges {
  const members = [LEADER, 2n, 3n].map((memberId): MemberRecord => {
    const peerUrls = [`http://m${memberId}:2380`];
    return {
      memberId,
      name: `m${memberId}`,
      peerUrls,
      clientUrls: [],
      role: 'voter',
      replaces: null,
    };
  });
  const unexpected = (): never => {
    throw new Error('nothing may be changed');
  };
  return new MemberChanges({
    memberId: LEADER,
    clock,
    log: silentLog,
    isStrict: true,
    requestTimeoutMs: 1_000,
    mayDecide: () => true,
    leads: () => true,
    isReady: () => true,
    refusalOf: () => null,
    known: () => ({ firstVoters: [LEADER, 2n, 3n], members, removed: [] }),
    first: () => members,
    infoOf: () => null,
    isConnected: (id) => connected.has(id),
    progressOf: () => null,
    commitIndex: () => 1,
    propose: unexpected,
    change: unexpected,
    handOver: unexpected,
    encodeOutcome: unexpected,
  });
}

test('a member that has just gone does not count for the quorum that a removal needs', () => {
  const clock = new VirtualClock();
  const connected = new Set([2n, 3n]);
  const changes = changesOf(clock, connected);
  changes.look();
  clock.advance(60_000);
  changes.look();
  connected.delete(3n);
  let reply: Uint8Array | null = null;
  changes.request(encodeMemberRequest({ type: 'remove', memberId: 2n }), (bytes) => {
    reply = bytes;
  });
  expect(reply && decodeMemberReply(reply)).toMatchObject({ type: 'refused', reason: 'unhealthy' });
});
