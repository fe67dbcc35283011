/**
 * etcd's v3 API, translated onto our store. A gRPC request is validated in etcd's order and with
 * etcd's error texts. It then becomes a command or query of `api/`, and the answer becomes an etcd
 * message. docs/reference/ETCD.md lists the differences.
 *
 *   messages/               the wire contract as tables
 *   scope.ts  unary.ts      the argument of all handlers; the common start of unary ones
 *   context.ts  errors.ts   helpers shared by all services; etcd's error texts
 *   kv-*.ts                 KV: checks, translation, methods
 *   session-*.ts            exactly-once writes in sessions (docs/reference/SESSIONS.md)
 *   waiting-room.ts         session writes that arrived before their predecessor
 *   lease-service.ts        leases; keep-alives are answered in order
 *   state-rows.ts  key-bucket.ts   the state's rows, and their form in etcd
 *   hash-kv.ts  database-hash.ts   etcd's hashes of those rows; history-hash.ts: in one pass
 *   watch-stream.ts         one stream's watchers: cursors of the member's hub (../watch)
 *   queue.ts  observer.ts   building blocks of locks and elections
 *   snapshot-*.ts           the state as an etcd file, and that file's contents
 *   *-service.ts            members, maintenance, health; users and roles
 */

export { alarmNames } from './alarm-service.ts';
export { readAuthRevision, readRole, readUser, saysAuthEnabled } from './auth-buckets.ts';
export { AUTH, accessRefusal, changeAccess } from './auth-service.ts';
export { CLUSTER } from './cluster-service.ts';
export type { EtcdMember, WatchCount } from './context.ts';
export { crc32c } from './crc32c.ts';
export type { OpenState } from './database-hash.ts';
export { ELECTION } from './election-service.ts';
export { errorOf, etcdError, limitReached } from './errors.ts';
export { HEALTH } from './health-service.ts';
export { hashHistory } from './history-hash.ts';
export { countSteps, TOO_MANY_OPERATIONS } from './kv-check.ts';
export { KV } from './kv-service.ts';
export { LEASE } from './lease-service.ts';
export { ETCD_LIMITS, type EtcdLimits } from './limits.ts';
export { LOCK } from './lock-service.ts';
export { MAINTENANCE } from './maintenance-service.ts';
export * as clusterMessages from './messages/cluster.ts';
export {
  EMPTY_REQUEST,
  EVENT_TYPE,
  HEADER_ONLY,
  type KeyValueMessage,
  type ResponseHeader,
} from './messages/common.ts';
export * as kvMessages from './messages/kv.ts';
export * as leaseMessages from './messages/lease.ts';
export * as watchMessages from './messages/watch.ts';
export { isBcryptHash } from './password-hash.ts';
export { asQueueError } from './queue-method.ts';
export { type EtcdOptions, type EtcdScope, etcdScopes } from './scope.ts';
export {
  type DatabaseRow,
  databaseBuckets,
  readChangeRow,
  readCompactionRow,
  readLeaseRow,
} from './snapshot-buckets.ts';
export type { DatabaseFile } from './snapshot-file.ts';
export type { HistorySpan, StateRows } from './state-rows.ts';
export { changesSession } from './unary.ts';
export { ETCD_CLUSTER_VERSION, ETCD_VERSION } from './version.ts';
export { WATCH } from './watch-stream.ts';
