import { expect, test } from 'vitest';
import {
  decodeCall,
  decodeMemberRequest,
  encodeMemberReply,
  encodeMemberRequest,
  encodeMembers,
  type MemberRecord,
  type MemberRequest,
} from '../../api/index.ts';
import { systemClock, systemRandom } from '../../io/index.ts';
import { type RenewalParts, renew, renewalDesk } from './renewal.ts';

function voter(memberId: bigint, name: string): MemberRecord {
  const peerUrls = [`http://${name}:1`];
  return { memberId, name, peerUrls, clientUrls: [], role: 'voter', replaces: null };
}

const ATTEMPT: MemberRecord = { ...voter(3n, 'a'), role: 'joining', replaces: 1n };
const NEWCOMER: MemberRecord = { ...voter(4n, 'd'), role: 'joining', replaces: 2n };
const members = [voter(1n, 'a'), voter(2n, 'b'), ATTEMPT, NEWCOMER];
const KNOWN = { clusterId: 0n, firstVoters: [1n, 2n], members };
const ADD = {
  type: 'add',
  name: 'a',
  peerUrls: ['http://a:1'],
  isLearner: false,
  replaces: 1n,
} as const;

function openDesk() {
  const executed: MemberRequest[] = [];
  const execute = (command: Uint8Array, done: (answer: Uint8Array) => void): void => {
    executed.push(decodeMemberRequest(decodeCall(command).command));
    queueMicrotask(() => done(encodeMemberReply({ type: 'changed', memberId: 9n })));
  };
  const service = { execute };
  return { executed, answer: renewalDesk({ members: KNOWN, service, requests: { service } }) };
}

function renewAt(ask: RenewalParts['ask'], known = KNOWN) {
  return renew({
    clock: systemClock,
    random: systemRandom,
    signal: undefined,
    self: ATTEMPT,
    known,
    ask,
  });
}

test('a renewal removes the earlier attempt, and repeated questions act once', async () => {
  const { executed, answer } = openDesk();
  expect((await renewAt(async (_, question) => answer(question))).memberId).toBe(9n);
  expect(executed).toEqual([{ type: 'remove', memberId: 3n }, ADD]);
});

test('an older build or another cluster gives no id', async () => {
  await expect(renewAt(async () => encodeMembers(KNOWN))).rejects.toThrow('before 0.3.0');
  const { answer } = openDesk();
  const other = { ...KNOWN, clusterId: 1n };
  await expect(renewAt(async (_, bytes) => answer(bytes), other)).rejects.toThrow('only renews');
  expect(answer(new Uint8Array(3))).toBeNull();
});

test.each<[string, MemberRequest]>([
  ['another URL', { ...ADD, peerUrls: ['http://x:1'] }],
  ['another name', { ...ADD, name: 'x' }],
  ['a learner', { ...ADD, isLearner: true }],
  ['a further member', { ...ADD, replaces: null }],
  ['the removal of a voter', { type: 'remove', memberId: 1n }],
  ['the removal of a newcomer', { type: 'remove', memberId: 4n }],
  ['a promotion', { type: 'promote', memberId: 3n }],
])('the peer port refuses %s', (_, request) => {
  const { executed, answer } = openDesk();
  const reply = answer(Buffer.concat([new Uint8Array(16), encodeMemberRequest(request)]));
  expect([String(reply), executed]).toEqual([expect.stringContaining('only renews'), []]);
});
