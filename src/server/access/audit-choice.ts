/**
 * How much an audit log keeps; each level has what is in those before it.
 *
 * - `admin`: logins, refusals, and changes of users, roles, members and the cluster
 * - `write`: changes of keys and leases
 * - `all`: reads, and questions about the cluster
 */
export const AUDIT_LEVELS = ['admin', 'write', 'all'] as const;
export type AuditLevel = (typeof AUDIT_LEVELS)[number];

/** The lowest level that records a method; null: never. By service, then by method. */
const METHODS: Readonly<Record<string, Readonly<Record<string, AuditLevel | null>>>> = {
  'etcdserverpb.KV': {
    Range: 'all',
    Put: 'write',
    DeleteRange: 'write',
    Txn: 'write',
    Compact: 'admin',
  },
  'etcdserverpb.Watch': { Watch: 'all' },
  'etcdserverpb.Lease': {
    LeaseGrant: 'write',
    LeaseRevoke: 'write',
    LeaseKeepAlive: 'all',
    LeaseTimeToLive: 'all',
    LeaseLeases: 'all',
  },
  'etcdserverpb.Cluster': {
    MemberAdd: 'admin',
    MemberRemove: 'admin',
    MemberUpdate: 'admin',
    MemberPromote: 'admin',
    MemberList: 'all',
  },
  'etcdserverpb.Maintenance': {
    Alarm: 'admin',
    Status: 'all',
    Defragment: 'admin',
    Hash: 'all',
    HashKV: 'all',
    Snapshot: 'admin',
    MoveLeader: 'admin',
  },
  'etcdserverpb.Auth': {
    Authenticate: 'admin',
    AuthEnable: 'admin',
    AuthDisable: 'admin',
    AuthStatus: 'all',
    UserAdd: 'admin',
    UserDelete: 'admin',
    UserChangePassword: 'admin',
    UserGrantRole: 'admin',
    UserRevokeRole: 'admin',
    UserGet: 'all',
    UserList: 'all',
    RoleAdd: 'admin',
    RoleDelete: 'admin',
    RoleGrantPermission: 'admin',
    RoleRevokePermission: 'admin',
    RoleGet: 'all',
    RoleList: 'all',
  },
  'v3lockpb.Lock': { Lock: 'write', Unlock: 'write' },
  'v3electionpb.Election': {
    Campaign: 'write',
    Proclaim: 'write',
    Resign: 'write',
    Leader: 'all',
    Observe: 'all',
  },
  'grpc.health.v1.Health': { Check: null, Watch: null },
  'quorate.v1.Clerk': {
    Execute: 'write',
    OpenSession: 'write',
    CloseSession: 'write',
    Resolve: 'all',
    Status: 'all',
  },
  'quorate.v1.Maintenance': {
    Snapshot: 'admin',
    Members: 'all',
    ChangeMembers: 'admin',
    LimitUser: 'admin',
    UserLimits: 'all',
    ChangeQuota: 'admin',
    Quotas: 'all',
    MoveLeader: 'admin',
  },
  dashboard: {
    Follow: 'all',
    List: 'all',
    History: 'all',
    Value: 'all',
    Put: 'write',
    Append: 'write',
    Delete: 'write',
    MoveLeader: 'admin',
    AddMember: 'admin',
  },
};

/**
 * Outcomes of refused calls. etcd's API also returns INVALID_ARGUMENT if the caller is not logged
 * in or has an old token.
 */
const REFUSED: ReadonlySet<string> = new Set([
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'INVALID_ARGUMENT',
]);

/** Whether the caller was turned away. */
export function isRefusal(outcome: string): boolean {
  return REFUSED.has(outcome);
}

/** Whether an audit log of that level keeps a call of `method`, a path, that ended in `outcome`. */
export function isRecorded(method: string, outcome: string, level: AuditLevel): boolean {
  const from = levelOf(method);
  if (from === null) return false;
  return isRefusal(outcome) || AUDIT_LEVELS.indexOf(from) <= AUDIT_LEVELS.indexOf(level);
}

/** A method that is missing from the table is recorded. */
function levelOf(path: string): AuditLevel | null {
  const [, service = '', method = ''] = path.split('/');
  const levels = METHODS[service];
  const level = levels !== undefined && Object.hasOwn(levels, method) ? levels[method] : undefined;
  return level === undefined ? 'admin' : level;
}

/** Paths of all methods in the table. */
export const SORTED_METHODS: readonly string[] = Object.entries(METHODS).flatMap(
  ([service, methods]) => Object.keys(methods).map((method) => `/${service}/${method}`),
);
