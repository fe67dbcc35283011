import {
  type ClusterMember,
  decodeMemberReply,
  ERRORS,
  encodeMemberRequest,
  type MemberRefusal,
  type MemberRequest,
} from '../api/index.ts';
import type { GrpcStatus, GrpcUnaryMethod } from '../grpc/index.ts';
import { caughtUp, clusterHeaderOf, type EtcdContext, type Methods, unary } from './context.ts';
import { etcdError, expectAnswer } from './errors.ts';
import * as messages from './messages/cluster.ts';

/** etcdserverpb.Cluster */
export function clusterMethods(context: EtcdContext): Methods {
  const listed = () => context.member.members().map(memberOf);
  const changed = () => ({ header: clusterHeaderOf(context), members: listed() });
  return {
    MemberList: unary(context, LIST, async ({ linearizable }) => {
      if (linearizable) await caughtUp(context);
      return changed();
    }),
    MemberAdd: unary(context, ADD, async ({ peerURLs, isLearner }) => {
      const ofNew = { name: '', peerUrls: peerURLs, isLearner, replaces: null };
      const id = await change(context, { type: 'add', ...ofNew });
      const member = listed().find(({ ID }) => ID === id);
      return { ...changed(), ...(member && { member }) };
    }),
    MemberRemove: unary(context, REMOVE, async ({ ID }) => {
      await change(context, { type: 'remove', memberId: ID });
      return changed();
    }),
    MemberUpdate: unary(context, UPDATE, async ({ ID, peerURLs }) => {
      await change(context, { type: 'update', memberId: ID, peerUrls: peerURLs });
      return changed();
    }),
    MemberPromote: unary(context, PROMOTE, async ({ ID }) => {
      await change(context, { type: 'promote', memberId: ID });
      return changed();
    }),
  };
}

const LIST = { request: messages.MEMBER_LIST_REQUEST, response: messages.MEMBER_LIST_RESPONSE };
const ADD = { request: messages.MEMBER_ADD_REQUEST, response: messages.MEMBER_ADD_RESPONSE };
const REMOVE = {
  request: messages.MEMBER_REMOVE_REQUEST,
  response: messages.MEMBER_REMOVE_RESPONSE,
};
const UPDATE = {
  request: messages.MEMBER_UPDATE_REQUEST,
  response: messages.MEMBER_UPDATE_RESPONSE,
};
const PROMOTE = {
  request: messages.MEMBER_PROMOTE_REQUEST,
  response: messages.MEMBER_PROMOTE_RESPONSE,
};

/** Uses etcd's texts where they exist. */
const REFUSALS: Readonly<Record<MemberRefusal, readonly [GrpcStatus, string | null]>> = {
  invalidUrls: ['INVALID_ARGUMENT', 'given member URLs are invalid'],
  notFound: ['NOT_FOUND', 'member not found'],
  idTaken: ['FAILED_PRECONDITION', 'member ID already exist'],
  urlTaken: ['FAILED_PRECONDITION', 'Peer URLs already exists'],
  nameTaken: ['FAILED_PRECONDITION', null],
  tooManyLearners: ['FAILED_PRECONDITION', 'too many learner members in cluster'],
  tooManyMembers: ['FAILED_PRECONDITION', null],
  notLearner: ['FAILED_PRECONDITION', 'can only promote a learner member'],
  notCaughtUp: [
    'FAILED_PRECONDITION',
    'can only promote a learner member which is in sync with leader',
  ],
  notEnoughStarted: ['UNKNOWN', 're-configuration failed due to not enough started members'],
  unhealthy: ['UNAVAILABLE', 'unhealthy cluster'],
  changing: ['UNAVAILABLE', null],
  levelTooLow: ['FAILED_PRECONDITION', null],
  lastVoter: ['UNKNOWN', 're-configuration failed due to not enough started members'],
  invalidName: ['INVALID_ARGUMENT', null],
};

/** Id of the member that was changed; this member has applied the change. */
async function change({ member }: EtcdContext, request: MemberRequest): Promise<bigint> {
  const bytes = await new Promise<Uint8Array>((resolve) => {
    member.service.execute(encodeMemberRequest(request), resolve);
  });
  const reply = decodeMemberReply(bytes);
  if (reply === null) {
    expectAnswer(bytes, 'skip');
    throw new Error('no answer to a membership change');
  }
  if (reply.type === 'changed') return reply.memberId;
  const [status, text] = REFUSALS[reply.reason];
  throw etcdError(status, text ?? reply.text, {
    'quorate-code': 'MEMBERS_UNCHANGED',
    'quorate-outcome': ERRORS.MEMBERS_UNCHANGED.outcome,
    'quorate-reason': reply.text,
  });
}

function memberOf({ memberId, name, peerUrls, clientUrls, isLearner }: ClusterMember) {
  return { ID: memberId, name, peerURLs: peerUrls, clientURLs: clientUrls, isLearner };
}

/** Refuses an etcd method that this server does not implement. */
export function unavailable(what: string): GrpcUnaryMethod {
  return {
    type: 'unary',
    handle() {
      throw etcdError('UNIMPLEMENTED', `${what} is not possible through this API yet`);
    },
  };
}
