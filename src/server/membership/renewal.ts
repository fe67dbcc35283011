import {
  decodeMemberReply,
  decodeMemberRequest,
  encodeCall,
  encodeMemberReply,
  encodeMemberRequest,
  type KnownMembers,
  type MemberRecord,
  type MemberReply,
  type MemberRequest,
} from '../../api/index.ts';
import { type Io, sleep } from '../../io/index.ts';
import { ByteReader, ByteWriter, DecodeError, EMPTY_BYTES, nullOn } from '../../lib/index.ts';
import type { MemberId } from '../../raft/index.ts';
import { addSelf, leaverFor } from './add-self.ts';
import { JoinError } from './join.ts';
import type { Membership } from './membership.ts';

/*
 * A voter that has lost its data asks for a new id on the peer port, which needs no login. That
 * port could already speak as the old id. Name and URLs stay, so no other machine gains access.
 *
 *   question := nonce:u64  clusterId:u64  MemberRequest      repeated until it has a reply
 *   answer   := nonce:u64  [MemberReply | error]             older builds send their list instead
 */

const NONCE_BYTES = 8;
/** Answers that a member keeps for repeated questions. */
const ANSWERS_MAX = 16;
const POLL_MS = 100;
const POLLS_MAX = 100;

/** Whether the record is a voter's, or that of an earlier attempt to renew one. */
export function isRenewable(self: MemberRecord, members: readonly MemberRecord[]): boolean {
  return self.role !== 'learner' && isSameVoter(self, leaverFor(self, members));
}

function isSameVoter(
  own: Pick<MemberRecord, 'name' | 'peerUrls'>,
  old?: MemberRecord | null,
): boolean {
  return old?.role === 'voter' && old.name === own.name && `${old.peerUrls}` === `${own.peerUrls}`;
}

function isAllowed(request: MemberRequest, members: readonly MemberRecord[]): boolean {
  const id = request.type === 'add' ? request.replaces : request.memberId;
  const named = members.find(({ memberId }) => memberId === id);
  if (request.type === 'add') return !request.isLearner && isSameVoter(request, named);
  return request.type === 'remove' && named?.role === 'joining' && isRenewable(named, members);
}

interface Service {
  execute(command: Uint8Array, done: (answer: Uint8Array) => void): void;
}

interface Answering {
  readonly members: KnownMembers;
  /** Executes only on the leader. */
  readonly service: Service;
  /** Its service forwards to the leader. */
  readonly requests: { readonly service: Service };
}

/** Returns a running member's handler for questions. It gives null for bytes that are none. */
export function renewalDesk(member: Answering): (question: Uint8Array) => Uint8Array | null {
  const kept = new Map<bigint, { reply: Uint8Array }>();
  const begin = (clusterId: bigint, request: MemberRequest): { reply: Uint8Array } => {
    if (clusterId !== member.members.clusterId || !isAllowed(request, member.members.members)) {
      const text = 'the peer port only renews a listed voter, with its name and URLs';
      return { reply: encodeMemberReply({ type: 'refused', reason: 'notFound', text }) };
    }
    const outcome: { reply: Uint8Array } = { reply: EMPTY_BYTES };
    // A follower may not know yet that the earlier attempt has got its vote.
    const { service } = request.type === 'remove' ? member : member.requests;
    service.execute(
      encodeCall({ caller: null, command: encodeMemberRequest(request) }),
      (reply) => {
        outcome.reply = reply;
      },
    );
    return outcome;
  };
  return (question) =>
    nullOn(DecodeError, () => {
      const reader = new ByteReader(question);
      const [nonce, clusterId] = [reader.u64(), reader.u64()];
      const request = decodeMemberRequest(reader.raw(reader.remaining));
      const outcome = kept.get(nonce) ?? begin(clusterId, request);
      kept.set(nonce, outcome);
      for (const old of [...kept.keys()].slice(0, -ANSWERS_MAX)) kept.delete(old);
      return Buffer.concat([question.subarray(0, NONCE_BYTES), outcome.reply]);
    });
}

export interface RenewalParts extends Pick<Io, 'clock' | 'random'> {
  readonly known: KnownMembers;
  readonly self: MemberRecord;
  readonly signal: AbortSignal | undefined;
  /** Null if that port does not answer. */
  readonly ask: (peerUrl: string, question: Uint8Array) => Promise<Uint8Array | null>;
}

/** Gets a new id in place of the record `self`. @throws JoinError, the signal's reason */
export async function renew(parts: RenewalParts): Promise<Membership> {
  const { known, self } = parts;
  const { members } = known;
  const urls = members.flatMap(({ name, peerUrls }) => (name === self.name ? [] : peerUrls));
  const change = async (request: MemberRequest): Promise<MemberId> => {
    let reason = 'there is no leader, or the members run a build before 0.3.0';
    for (const url of urls) {
      const reply = await replyFrom(url, request, parts);
      if (reply?.type === 'changed') return reply.memberId;
      if (reply !== null) reason = reply.text;
    }
    throw new JoinError(`'${self.name}' got no new id: ${reason}`, undefined, true);
  };
  const added = await addSelf({ ...self, members, replaces: leaverFor(self, members) }, change);
  return { ...known, ...added, token: null };
}

async function replyFrom(
  url: string,
  request: MemberRequest,
  { ask, clock, random, known, signal }: RenewalParts,
): Promise<MemberReply | null> {
  const nonce = Buffer.from(random.bytes(NONCE_BYTES));
  const writer = new ByteWriter();
  writer.raw(nonce);
  writer.u64(known.clusterId);
  writer.raw(encodeMemberRequest(request));
  const question = writer.finish();
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    signal?.throwIfAborted();
    const answer = await ask(url, question);
    if (answer === null || !nonce.equals(answer.subarray(0, NONCE_BYTES))) return null;
    const reply = answer.subarray(NONCE_BYTES);
    if (reply.length > 0) return nullOn(DecodeError, () => decodeMemberReply(reply));
    await sleep(clock, POLL_MS, signal);
  }
  return null;
}
