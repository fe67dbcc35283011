import {
  ERRORS,
  type ErrorCode,
  KvError,
  PERMISSION_TYPES,
  type Permission,
} from '../api/index.ts';
import { EMPTY_BYTES, ProtoReader, ProtoWriter } from '../lib/index.ts';
import { expectChange, expectFields, expectKind, type Fields } from './fields.ts';
import type { GrpcStatus } from './grpc-status.ts';
import { askFirst, type UnaryOptions } from './unary.ts';

/*
 * Manages users, roles and their rights through etcd's Auth API (etcdserverpb.Auth). These calls
 * work with any member of Quorate or etcd.
 */

/** Messages inside an answer: the header, or a permission. */
const DEPTH_MAX = 1;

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
  const read = (bytes: Uint8Array): AccessStatus => {
    const reader = new ProtoReader(bytes, DEPTH_MAX);
    let [enabled, authRevision] = [false, 0];
    while (reader.next()) {
      if (reader.field === 2) enabled = reader.bool();
      else if (reader.field === 3) authRevision = reader.uint();
      else reader.skip();
    }
    return { enabled, authRevision };
  };
  return await ask(options, { method: 'AuthStatus', read });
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
  const read = (bytes: Uint8Array): readonly Permission[] => {
    const reader = new ProtoReader(bytes, DEPTH_MAX);
    const permissions: Permission[] = [];
    while (reader.next()) {
      if (reader.field === 2) permissions.push(reader.message(readPermission));
      else reader.skip();
    }
    return permissions;
  };
  return await ask(options, { method: 'RoleGet', request: texts(role), read });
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
    case 'revokePermission': {
      const writer = new ProtoWriter();
      writer.string(1, change.role);
      writer.bytes(2, change.key);
      writer.bytes(3, change.rangeEnd);
      return ['RoleRevokePermission', writer.finish()];
    }
    default:
      return change satisfies never;
  }
}

/** A message of texts, in fields 1, 2, … */
function texts(...values: readonly string[]): Uint8Array {
  const writer = new ProtoWriter();
  for (const [at, value] of values.entries()) writer.string(at + 1, value);
  return writer.finish();
}

function userMessage({ name, password }: NewUser): Uint8Array {
  const writer = new ProtoWriter();
  writer.string(1, name);
  writer.string(2, password ?? '');
  const options = writer.begin(3);
  writer.bool(1, password === null);
  writer.end(options);
  return writer.finish();
}

function grantMessage(role: string, { type, key, rangeEnd }: Permission): Uint8Array {
  const writer = new ProtoWriter();
  writer.string(1, role);
  const permission = writer.begin(2);
  writer.uint(1, PERMISSION_TYPES.indexOf(type));
  writer.bytes(2, key);
  writer.bytes(3, rangeEnd);
  writer.end(permission);
  return writer.finish();
}

function readNames(bytes: Uint8Array): readonly string[] {
  const reader = new ProtoReader(bytes, DEPTH_MAX);
  const names: string[] = [];
  while (reader.next()) {
    if (reader.field === 2) names.push(reader.string());
    else reader.skip();
  }
  return names;
}

function readPermission(reader: ProtoReader): Permission {
  let [number, key, rangeEnd] = [0, EMPTY_BYTES, EMPTY_BYTES];
  while (reader.next()) {
    if (reader.field === 1) number = reader.uint();
    else if (reader.field === 2) key = reader.bytes().slice();
    else if (reader.field === 3) rangeEnd = reader.bytes().slice();
    else reader.skip();
  }
  const type = PERMISSION_TYPES[number];
  if (type === undefined) throw reader.error(`permission ${number}`);
  return { type, key, rangeEnd };
}
