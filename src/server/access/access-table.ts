/**
 * The requirement of a method while clients have to log in.
 *
 * - `open`: nothing
 * - `login`: a user, or a client certificate
 * - `own`: like `login`, but users without the role `root` may only ask about themselves
 * - `keys`: a user with rights to the keys of the call; the state checks them in log order
 *   (`src/kv/guard.ts`)
 * - `root`: a user with the role `root`
 */
export type Need = 'open' | 'login' | 'own' | 'keys' | 'root';

type Service = Readonly<Record<string, Need>>;

const SERVICES: Readonly<Record<string, Service>> = {
  'etcdserverpb.KV': {
    Range: 'keys',
    Put: 'keys',
    DeleteRange: 'keys',
    Txn: 'keys',
    Compact: 'root',
  },
  'etcdserverpb.Watch': { Watch: 'keys' },
  'etcdserverpb.Lease': {
    LeaseGrant: 'login',
    LeaseRevoke: 'keys',
    LeaseKeepAlive: 'keys',
    LeaseTimeToLive: 'keys',
    LeaseLeases: 'keys',
  },
  'etcdserverpb.Cluster': {
    MemberList: 'login',
    MemberAdd: 'root',
    MemberRemove: 'root',
    MemberUpdate: 'root',
    MemberPromote: 'root',
  },
  'etcdserverpb.Maintenance': {
    // Raising and disarming is a command, for which the state demands the role `root`.
    Alarm: 'login',
    Status: 'login',
    Defragment: 'root',
    Hash: 'root',
    HashKV: 'root',
    Snapshot: 'root',
    MoveLeader: 'root',
    Downgrade: 'root',
  },
  'etcdserverpb.Auth': {
    Authenticate: 'open',
    // The method checks which user the request is about.
    UserGet: 'own',
    RoleGet: 'own',
    AuthStatus: 'root',
    AuthEnable: 'root',
    AuthDisable: 'root',
    UserAdd: 'root',
    UserList: 'root',
    UserDelete: 'root',
    UserChangePassword: 'root',
    UserGrantRole: 'root',
    UserRevokeRole: 'root',
    RoleAdd: 'root',
    RoleList: 'root',
    RoleDelete: 'root',
    RoleGrantPermission: 'root',
    RoleRevokePermission: 'root',
  },
  'v3lockpb.Lock': { Lock: 'keys', Unlock: 'keys' },
  'v3electionpb.Election': {
    Campaign: 'keys',
    Proclaim: 'keys',
    Leader: 'keys',
    Observe: 'keys',
    Resign: 'keys',
  },
  'grpc.health.v1.Health': { Check: 'open', Watch: 'open' },
  'quorate.v1.Clerk': {
    Execute: 'keys',
    // A session belongs to the user who opened it. The state checks that.
    OpenSession: 'login',
    CloseSession: 'login',
    Resolve: 'login',
    Status: 'login',
  },
  'quorate.v1.Maintenance': {
    Members: 'login',
    ChangeMembers: 'root',
    MoveLeader: 'root',
    Snapshot: 'root',
    LimitUser: 'root',
    UserLimits: 'own',
    ChangeQuota: 'root',
    Quotas: 'root',
  },
  // The page's methods. Lists and streams omit the rows that the user may not see.
  dashboard: {
    Follow: 'login',
    List: 'login',
    History: 'keys',
    Value: 'keys',
    Put: 'keys',
    Append: 'keys',
    Delete: 'keys',
    MoveLeader: 'root',
    AddMember: 'root',
  },
};

/** By the path of a gRPC method. The JSON gateway calls the same methods. */
const METHODS: ReadonlyMap<string, Need> = new Map(
  Object.entries(SERVICES).flatMap(([service, methods]) =>
    Object.entries(methods).map(([name, need]) => [`/${service}/${name}`, need] as const),
  ),
);

/** Null if the method is not in the table. Such a call is refused. */
export function needOf(path: string): Need | null {
  return METHODS.get(path) ?? null;
}
