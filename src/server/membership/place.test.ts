import { expect, test } from 'vitest';
import type { MemberRecord, MemberRole } from '../../api/index.ts';
import { mayFound, membershipIn, planIn, type Seeker } from './place.ts';

function record(memberId: bigint, role: MemberRole): MemberRecord {
  const name = `m${memberId}`;
  const peerUrls = [`http://${name}:2380`];
  return { memberId, name, peerUrls, clientUrls: [], role, replaces: null };
}

const FOUNDER = record(1n, 'voter');
const SOLE: Seeker = {
  ...FOUNDER,
  founding: { clusterId: 7n, memberId: 1n, token: null, members: [FOUNDER] },
  noted: null,
  mayJoin: false,
};

test.each(['joining', 'learner'] as const)(
  'a sole founder founds nothing if a %s member lists it, whose list may be stale',
  (role) => {
    const known = { clusterId: 7n, members: [FOUNDER, record(2n, role)], firstVoters: [1n] };
    const noted = membershipIn(known, 1n);
    expect(planIn(known, SOLE, true)).toMatchObject({ type: 'wait', membership: noted });
    expect(mayFound({ ...SOLE, noted })).toBe(false);
  },
);
