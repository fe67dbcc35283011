import { expect, test } from 'vitest';
import type { MemberRecord } from '../../api/index.ts';
import type { Members } from '../../kv/index.ts';
import type { Transport } from '../../transport/index.ts';
import { Roster } from './roster.ts';

const record = (memberId: bigint): MemberRecord => ({
  ...{ memberId, name: `m${memberId}`, role: 'voter', replaces: null },
  ...{ peerUrls: [`http://10.0.0.${memberId}:2380`], clientUrls: [] },
});
const ids = (members: readonly { readonly memberId: bigint }[]) =>
  members.map(({ memberId }) => memberId);

test('a state that is older than the configuration cuts nobody off who came later', () => {
  let known: Members = { firstVoters: [1n], members: [1n, 2n].map(record), removed: [] };
  const calls: unknown[] = [];
  const roster = new Roster({
    ...{ clusterId: 7n, memberId: 1n },
    confState: {
      voters: [1n],
      learners: [],
      outgoingVoters: [],
      learnersNext: [],
      autoLeave: false,
    },
    known: () => known,
    first: [1n, 2n, 3n].map(record),
    peerOf: ({ memberId }) => ({ memberId, address: { host: `10.0.0.${memberId}`, port: 2380 } }),
    onChange: () => {},
    onRemoved: () => {},
  });
  roster.connect({
    setPeers: (peers, removed) => void calls.push([ids(peers), removed]),
  } as Transport);
  expect(ids(roster.members)).toEqual([1n, 2n, 3n]);
  known = { ...known, members: [1n, 3n].map(record), removed: [2n] };
  roster.afterApply();
  expect(calls).toEqual([
    [[2n, 3n], []],
    [[3n], [2n]],
  ]);
});
