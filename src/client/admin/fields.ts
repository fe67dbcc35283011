import { KvError, PERMISSION_TYPES, USER_LIMIT_MAX } from '../../api/index.ts';
import { isBytes } from '../../lib/index.ts';
import { expected, expectObject } from '../arguments.ts';
import { refuseUnknown } from '../option-names.ts';

/* Checks of the records that change members, users and quotas, before they are encoded. */

const isText = (value: unknown): boolean => typeof value === 'string';
const isId = (value: unknown): boolean =>
  typeof value === 'bigint' && BigInt.asUintN(64, value) === value;
const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) > 0;

/** Each kind of field: its description for messages, and its test. */
const KINDS = {
  text: ['a string', isText],
  textOrNull: ['a string or null', (value) => value === null || isText(value)],
  texts: ['an array of strings', (value) => Array.isArray(value) && value.every(isText)],
  bytes: ['a Uint8Array', isBytes],
  boolean: ['true or false', (value) => typeof value === 'boolean'],
  object: ['an object', (value) => typeof value === 'object' && value !== null],
  id: ['a member id (a bigint)', isId],
  idOrNull: ['a member id (a bigint) or null', (value) => value === null || isId(value)],
  size: ['a positive integer or null', (value) => value === null || isCount(value)],
  limit: [
    `an integer from 1 to ${USER_LIMIT_MAX}, or null`,
    (value) => value == null || (isCount(value) && value <= USER_LIMIT_MAX),
  ],
  access: [
    `one of ${PERMISSION_TYPES.join(', ')}`,
    (value) => PERMISSION_TYPES.some((type) => type === value),
  ],
} as const satisfies Record<string, readonly [string, (value: unknown) => boolean]>;

/** The fields of a record, by name. */
export type Fields = Readonly<Record<string, keyof typeof KINDS>>;

/** @throws KvError INVALID_ARGUMENT */
export function expectKind(value: unknown, what: string, kind: keyof typeof KINDS): void {
  const [description, holds] = KINDS[kind];
  if (holds(value)) return;
  // A password of digits may come as a number, and must not be shown.
  if (!what.endsWith('password')) throw expected(what, description, value);
  throw new KvError('INVALID_ARGUMENT', `${what}: expected ${description}`);
}

/** @throws KvError INVALID_ARGUMENT for a field that is unknown, missing or of another kind. */
export function expectFields(given: object, what: string, fields: Fields): void {
  expectObject(given, what);
  refuseUnknown(`${what}: `, given, fields);
  for (const [name, kind] of Object.entries(fields)) {
    expectKind(Reflect.get(given, name), `${what}.${name}`, kind);
  }
}

/** The same for a change whose `type` determines its fields. */
export function expectChange<T extends string>(
  change: { readonly type: T },
  types: Readonly<Record<T, Fields>>,
): void {
  expectObject(change, 'change');
  if (!Object.hasOwn(types, change.type)) {
    throw expected('change.type', `one of ${Object.keys(types).join(', ')}`, change.type);
  }
  expectFields(change, 'change', { type: 'text', ...types[change.type] });
}
