import type { MessageType } from '../lib/index.ts';
import * as auth from './messages/auth.ts';
import * as cluster from './messages/cluster.ts';
import { EMPTY_REQUEST, HEADER_ONLY } from './messages/common.ts';
import * as kv from './messages/kv.ts';
import * as lease from './messages/lease.ts';
import * as queue from './messages/queue.ts';
import * as watch from './messages/watch.ts';

/** The request and response types of a method. */
export interface EtcdExchange {
  readonly request: MessageType<unknown>;
  readonly response: MessageType<unknown>;
}

type Row = readonly [method: string, request: MessageType<never>, response: MessageType<never>];

function service(name: string, rows: readonly unknown[]): [string, EtcdExchange][] {
  return (rows as readonly Row[]).map(([method, request, response]) => [
    `/${name}/${method}`,
    { request, response } as unknown as EtcdExchange,
  ]);
}

/** The messages of etcd's methods, by path. */
export const ETCD_EXCHANGES: ReadonlyMap<string, EtcdExchange> = new Map([
  ...service('etcdserverpb.KV', [
    ['Range', kv.RANGE_REQUEST, kv.RANGE_RESPONSE],
    ['Put', kv.PUT_REQUEST, kv.PUT_RESPONSE],
    ['DeleteRange', kv.DELETE_RANGE_REQUEST, kv.DELETE_RANGE_RESPONSE],
    ['Txn', kv.TXN_REQUEST, kv.TXN_RESPONSE],
    ['Compact', kv.COMPACTION_REQUEST, HEADER_ONLY],
  ]),
  ...service('etcdserverpb.Watch', [['Watch', watch.WATCH_REQUEST, watch.WATCH_RESPONSE]]),
  ...service('etcdserverpb.Lease', [
    ['LeaseGrant', lease.LEASE_GRANT_REQUEST, lease.LEASE_GRANT_RESPONSE],
    ['LeaseRevoke', lease.LEASE_ID_REQUEST, HEADER_ONLY],
    ['LeaseKeepAlive', lease.LEASE_ID_REQUEST, lease.LEASE_KEEP_ALIVE_RESPONSE],
    ['LeaseTimeToLive', lease.LEASE_TIME_TO_LIVE_REQUEST, lease.LEASE_TIME_TO_LIVE_RESPONSE],
    ['LeaseLeases', EMPTY_REQUEST, lease.LEASE_LEASES_RESPONSE],
  ]),
  ...service('etcdserverpb.Cluster', [
    ['MemberList', cluster.MEMBER_LIST_REQUEST, cluster.MEMBER_LIST_RESPONSE],
    ['MemberAdd', cluster.MEMBER_ADD_REQUEST, cluster.MEMBER_ADD_RESPONSE],
    ['MemberRemove', cluster.MEMBER_REMOVE_REQUEST, cluster.MEMBER_REMOVE_RESPONSE],
    ['MemberUpdate', cluster.MEMBER_UPDATE_REQUEST, cluster.MEMBER_UPDATE_RESPONSE],
    ['MemberPromote', cluster.MEMBER_PROMOTE_REQUEST, cluster.MEMBER_PROMOTE_RESPONSE],
  ]),
  ...service('etcdserverpb.Maintenance', [
    ['Status', EMPTY_REQUEST, cluster.STATUS_RESPONSE],
    ['Alarm', cluster.ALARM_REQUEST, cluster.ALARM_RESPONSE],
    ['Defragment', EMPTY_REQUEST, HEADER_ONLY],
    ['Hash', EMPTY_REQUEST, cluster.HASH_RESPONSE],
    ['HashKV', cluster.HASH_KV_REQUEST, cluster.HASH_KV_RESPONSE],
    ['Snapshot', EMPTY_REQUEST, cluster.SNAPSHOT_RESPONSE],
    ['MoveLeader', cluster.MOVE_LEADER_REQUEST, HEADER_ONLY],
  ]),
  ...service('etcdserverpb.Auth', [
    ['AuthEnable', EMPTY_REQUEST, HEADER_ONLY],
    ['AuthDisable', EMPTY_REQUEST, HEADER_ONLY],
    ['AuthStatus', EMPTY_REQUEST, auth.AUTH_STATUS_RESPONSE],
    ['Authenticate', auth.AUTHENTICATE_REQUEST, auth.AUTHENTICATE_RESPONSE],
    ['UserAdd', auth.USER_ADD_REQUEST, HEADER_ONLY],
    ['UserGet', auth.USER_GET_REQUEST, auth.USER_GET_RESPONSE],
    ['UserList', EMPTY_REQUEST, auth.USER_LIST_RESPONSE],
    ['UserDelete', auth.USER_DELETE_REQUEST, HEADER_ONLY],
    ['UserChangePassword', auth.USER_CHANGE_PASSWORD_REQUEST, HEADER_ONLY],
    ['UserGrantRole', auth.USER_GRANT_ROLE_REQUEST, HEADER_ONLY],
    ['UserRevokeRole', auth.USER_REVOKE_ROLE_REQUEST, HEADER_ONLY],
    ['RoleAdd', auth.ROLE_ADD_REQUEST, HEADER_ONLY],
    ['RoleGet', auth.ROLE_GET_REQUEST, auth.ROLE_GET_RESPONSE],
    ['RoleList', EMPTY_REQUEST, auth.ROLE_LIST_RESPONSE],
    ['RoleDelete', auth.ROLE_DELETE_REQUEST, HEADER_ONLY],
    ['RoleGrantPermission', auth.ROLE_GRANT_PERMISSION_REQUEST, HEADER_ONLY],
    ['RoleRevokePermission', auth.ROLE_REVOKE_PERMISSION_REQUEST, HEADER_ONLY],
  ]),
  ...service('v3lockpb.Lock', [
    ['Lock', queue.LOCK_REQUEST, queue.LOCK_RESPONSE],
    ['Unlock', queue.UNLOCK_REQUEST, HEADER_ONLY],
  ]),
  ...service('v3electionpb.Election', [
    ['Campaign', queue.CAMPAIGN_REQUEST, queue.CAMPAIGN_RESPONSE],
    ['Proclaim', queue.PROCLAIM_REQUEST, HEADER_ONLY],
    ['Leader', queue.LEADER_REQUEST, queue.LEADER_RESPONSE],
    ['Observe', queue.LEADER_REQUEST, queue.LEADER_RESPONSE],
    ['Resign', queue.RESIGN_REQUEST, HEADER_ONLY],
  ]),
]);

/** For methods whose messages are not defined here. */
export const EMPTY_EXCHANGE = {
  request: EMPTY_REQUEST,
  response: HEADER_ONLY,
} as EtcdExchange;
