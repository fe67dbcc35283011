import {
  ERRORS,
  type ErrorCode,
  KvError,
  PERMISSION_TYPES,
  type Permission,
} from '../api/index.ts';
import {
  bool,
  bytes,
  DecodeError,
  EMPTY_BYTES,
  int,
  list,
  MessageType,
  message,
  string,
} from '../lib/index.ts';
import { expectChange, expectFields, expectKind, type Fields } from './fields.ts';
import type { GrpcStatus } from './grpc-status.ts';
import { askFirst, type UnaryOptions } from './unary.ts';

/*
 * Manages users, roles and their rights through etcd's Auth API (etcdserverpb.Auth). These calls
 * work with any member of Quorate or etcd.
 */

/** Whether clients have to log in. */
export interface AccessStatus {
  readonly enabled: boolean;
  /** Counts the changes of users and roles. */
  readonly authRevision: number;
}

/** A new user. Without a password, it can log in only with a client certificate. */
export interface NewUser {
  readonly name: string;
  readonly password: string | null;
}

/**
 * A change of users and roles. Repeating one is refused, except for `grantRole`, `enable` and
 * `disable`.
 */
export type AccessChange =
  | { readonly type: 'enable' | 'disable' }
  | ({ readonly type: 'addUser' } & NewUser)
  | { readonly type: 'changePassword'; readonly name: string; readonly password: string }
  | { readonly type: 'deleteUser' | 'addRole' | 'deleteRole'; readonly name: string }
  | { readonly type: 'grantRole' | 'revokeRole'; readonly user: string; readonly role: string }
  | { readonly type: 'grantPermission'; readonly role: string; readonly permission: Permission }
  | ({ readonly type: 'revokePermission'; readonly role: string } & Omit<Permission, 'type'>);

const CHANGES: Readonly<Record<AccessChange['type'], Fields>> = {
  enable: {},
  disable: {},
  addUser: { name: 'text', password: 'textOrNull' },
  changePassword: { name: 'text', password: 'text' },
  deleteUser: { name: 'text' },
  addRole: { name: 'text' },
  deleteRole: { name: 'text' },
  grantRole: { user: 'text', role: 'text' },
  revokeRole: { user: 'text', role: 'text' },
  grantPermission: { role: 'text', permission: 'object' },
  revokePermission: { role: 'text', key: 'bytes', rangeEnd: 'bytes' },
};
const PERMISSION: Fields = { type: 'access', key: 'bytes', rangeEnd: 'bytes' };

/**
 * Changes users, roles, or whether anybody has to log in.
 * @throws KvError: INVALID_ARGUMENT with the member's reason when it is refused, PERMISSION_DENIED
 *   unless the caller has the role root; others as `askFirst`.
 */
export async function changeAccess(options: UnaryOptions, change: AccessChange): Promise<void> {
  expectChange(change, CHANGES);
  if (change.type === 'grantPermission') expectFields(change.permission, 'permission', PERMISSION);
  const [method, request] = callOf(change);
  await ask(options, { method, request, read: () => undefined, isRepeatable: false });
}

/** @throws KvError as `changeAccess`. */
export async function fetchAccessStatus(options: UnaryOptions): Promise<AccessStatus> {
  return await ask(options, { method: 'AuthStatus', read: (input) => STATUS.decode(input) });
}

/** Names of all users. @throws KvError as `changeAccess`. */
export async function fetchUsers(options: UnaryOptions): Promise<readonly string[]> {
  return await ask(options, { method: 'UserList', read: readNames });
}

/** Names of all roles. @throws KvError as `changeAccess`. */
export async function fetchRoles(options: UnaryOptions): Promise<readonly string[]> {
  return await ask(options, { method: 'RoleList', read: readNames });
}

/** The roles of a user. @throws KvError as `changeAccess`. */
export async function fetchRolesOf(
  options: UnaryOptions,
  user: string,
): Promise<readonly string[]> {
  expectKind(user, 'user', 'text');
  return await ask(options, { method: 'UserGet', request: texts(user), read: readNames });
}

/** The permissions of a role. @throws KvError as `changeAccess`. */
export async function fetchPermissions(
  options: UnaryOptions,
  role: string,
): Promise<readonly Permission[]> {
  expectKind(role, 'role', 'text');
  return await ask(options, { method: 'RoleGet', request: texts(role), read: readPermissions });
}

async function ask<T>(
  options: UnaryOptions,
  question: {
    readonly method: string;
    readonly request?: Uint8Array;
    readonly read: (bytes: Uint8Array) => T;
    readonly isRepeatable?: boolean;
  },
): Promise<T> {
  const { method, request = EMPTY_BYTES, read, isRepeatable = true } = question;
  const path = `/etcdserverpb.Auth/${method}`;
  return await askFirst(options, {
    path,
    request,
    read,
    isRepeatable,
    refusalOf: accessRefusalOf,
  });
}

const PREFIX = /^etcdserver: /;
/** The member has no such call. */
export const UNIMPLEMENTED = '12';
/** UNKNOWN, INVALID_ARGUMENT, RESOURCE_EXHAUSTED, FAILED_PRECONDITION: nothing was changed. */
const REFUSED: ReadonlySet<string> = new Set(['2', '3', '8', '9']);

/** Converts the status of a refused Auth call to an error. */
export function accessRefusalOf({ code, message, quorateCode }: GrpcStatus): KvError | null {
  if (quorateCode !== null && Object.hasOwn(ERRORS, quorateCode)) {
    return new KvError(quorateCode as ErrorCode, message.replace(PREFIX, ''));
  }
  if (code === UNIMPLEMENTED) {
    return new KvError('INVALID_ARGUMENT', 'this version of the server has no such call');
  }
  if (!REFUSED.has(code) || /user name is empty|auth store is old/.test(message)) return null;
  return new KvError('INVALID_ARGUMENT', message.replace(PREFIX, ''));
}

// ── messages ───────────────────────────────────────────────────────────────────────────────────

// These tables repeat a few of src/etcd, so that applications need not load that folder.
const SPAN = { key: bytes(2), rangeEnd: bytes(3) };
const RIGHT = new MessageType('Permission', { type: int(1), ...SPAN });
const USER_OPTIONS = new MessageType('UserAddOptions', { noPassword: bool(1) });
const ADD_USER = new MessageType('AuthUserAddRequest', {
  name: string(1),
  password: string(2),
  options: message(3, () => USER_OPTIONS),
});
const GRANT = new MessageType('AuthRoleGrantPermissionRequest', {
  role: string(1),
  permission: message(2, () => RIGHT),
});
const REVOKE = new MessageType('AuthRoleRevokePermissionRequest', { role: string(1), ...SPAN });
const STATUS = new MessageType('AuthStatusResponse', { enabled: bool(2), authRevision: int(3) });
const ROLE = new MessageType('AuthRoleGetResponse', { permissions: list(message(2, () => RIGHT)) });
/** The shape of every request that holds only one or two strings. */
const TEXTS = new MessageType('Texts', { first: string(1), second: string(2) });
/** The shape of every response that lists users or roles. */
const NAMES = new MessageType('Names', { names: list(string(2)) });

/** Method and request. */
function callOf(change: AccessChange): readonly [method: string, request: Uint8Array] {
  switch (change.type) {
    case 'enable':
      return ['AuthEnable', EMPTY_BYTES];
    case 'disable':
      return ['AuthDisable', EMPTY_BYTES];
    case 'addUser':
      return ['UserAdd', userMessage(change)];
    case 'changePassword':
      return ['UserChangePassword', texts(change.name, change.password)];
    case 'deleteUser':
      return ['UserDelete', texts(change.name)];
    case 'grantRole':
      return ['UserGrantRole', texts(change.user, change.role)];
    case 'revokeRole':
      return ['UserRevokeRole', texts(change.user, change.role)];
    case 'addRole':
      return ['RoleAdd', texts(change.name)];
    case 'deleteRole':
      return ['RoleDelete', texts(change.name)];
    case 'grantPermission':
      return ['RoleGrantPermission', grantMessage(change.role, change.permission)];
    case 'revokePermission':
      return ['RoleRevokePermission', REVOKE.encode(change)];
    default:
      return change satisfies never;
  }
}

function texts(first: string, second = ''): Uint8Array {
  return TEXTS.encode({ first, second });
}

function userMessage({ name, password }: NewUser): Uint8Array {
  const options = { noPassword: password === null };
  return ADD_USER.encode({ name, password: password ?? '', options });
}

function grantMessage(role: string, { type, key, rangeEnd }: Permission): Uint8Array {
  const permission = { type: PERMISSION_TYPES.indexOf(type), key, rangeEnd };
  return GRANT.encode({ role, permission });
}

function readNames(input: Uint8Array): readonly string[] {
  return NAMES.decode(input).names;
}

function readPermissions(input: Uint8Array): readonly Permission[] {
  return ROLE.decode(input).permissions.map(({ type: number, key, rangeEnd }) => {
    const type = PERMISSION_TYPES[number];
    if (type === undefined) throw new DecodeError(`unknown permission type ${number}`, 0);
    return { type, key: key.slice(), rangeEnd: rangeEnd.slice() };
  });
}
