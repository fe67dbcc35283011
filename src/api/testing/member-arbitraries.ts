/** Random members and member messages, for property tests (fast-check). */

import * as fc from 'fast-check';
import type {
  KnownMembers,
  MemberCommand,
  MemberRecord,
  MemberReply,
  MemberRequest,
} from '../index.ts';
import { MEMBER_REFUSALS } from '../member-request.ts';
import { arbId, arbText } from './arbitraries.ts';

/** 0 stands for none on the wire. */
const arbMemberId = arbId.map((id) => id || 1n);
const arbUrls = fc.array(arbText, { maxLength: 3 });

export const arbMemberRecord: fc.Arbitrary<MemberRecord> = fc.record({
  memberId: arbMemberId,
  name: arbText,
  peerUrls: arbUrls,
  clientUrls: arbUrls,
  role: fc.constantFrom('voter' as const, 'learner', 'joining'),
  replaces: fc.option(arbMemberId),
});

export const arbMemberCommand: fc.Arbitrary<MemberCommand> = fc.oneof(
  fc.record({
    type: fc.constant('found' as const),
    members: fc.array(arbMemberRecord, { maxLength: 5 }),
  }),
  fc.record({ type: fc.constant('put' as const), member: arbMemberRecord }),
);

export const arbMemberRequest: fc.Arbitrary<MemberRequest> = fc.oneof(
  fc.record({
    type: fc.constant('add' as const),
    name: arbText,
    peerUrls: arbUrls,
    isLearner: fc.boolean(),
    replaces: fc.option(arbMemberId),
  }),
  fc.record({ type: fc.constant('update' as const), memberId: arbMemberId, peerUrls: arbUrls }),
  fc.record({ type: fc.constantFrom('remove' as const, 'promote'), memberId: arbMemberId }),
);

export const arbMemberReply: fc.Arbitrary<MemberReply> = fc.oneof(
  fc.record({ type: fc.constant('changed' as const), memberId: arbMemberId }),
  fc.record({
    type: fc.constant('refused' as const),
    reason: fc.constantFrom(...MEMBER_REFUSALS),
    text: arbText,
  }),
);

export const arbKnownMembers: fc.Arbitrary<KnownMembers> = fc.record({
  clusterId: arbId,
  members: fc.array(arbMemberRecord, { maxLength: 5 }),
  firstVoters: fc.array(arbMemberId, { maxLength: 5 }),
});
