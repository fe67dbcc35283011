import type { Hello, MemberStatus } from '../../api/index.ts';
import type { Connection } from './connection.ts';
import { nullOn } from './errors.ts';
import { METHODS } from './methods.ts';

export interface Introduction {
  readonly hello: Hello;
  /** Null if the member tells it only to other users. */
  readonly status: MemberStatus | null;
}

/** Asks a member who it is. This needs no leader. */
export async function introduce(etcd: Connection): Promise<Introduction> {
  const [{ header, members }, told] = await Promise.all([
    etcd.call(METHODS.members, {}),
    nullOn('PERMISSION_DENIED', etcd.call(METHODS.status, {})),
  ]);
  const ids = { clusterId: header.cluster_id, memberId: header.member_id };
  const memberUrls = members.flatMap((member) => (member.isLearner ? [] : member.clientURLs));
  const hello = { ...ids, memberUrls };
  if (told === null) return { hello, status: null };
  const leader = members.find(({ ID }) => ID === told.leader);
  const leads = told.leader === ids.memberId;
  const status: MemberStatus = {
    ...ids,
    name: members.find(({ ID }) => ID === ids.memberId)?.name ?? '',
    version: told.version,
    role: leads ? 'leader' : 'follower',
    leader: leader === undefined ? null : { memberId: leader.ID, clientUrls: leader.clientURLs },
    term: told.raftTerm,
    commitIndex: told.raftIndex,
    appliedIndex: told.raftAppliedIndex,
    revision: told.header.revision,
    stateHash: '',
    sessions: 0,
    logBytes: 0,
  };
  return { hello: { ...hello, ...(leader && { part: leads ? 'leads' : 'follows' }) }, status };
}
