import { isUtf8 } from 'node:buffer';
import { decodeChangeMembers, decodeLimitUser, decodeQuotaChange } from '../../api/index.ts';
import { ETCD_EXCHANGES } from '../../etcd/index.ts';
import { DecodeError, equalBytes } from '../../lib/index.ts';

/** Names in one record; further ones are left out. */
const PARTS_MAX = 16;
/** Nesting depth of transactions. */
const DEPTH_MAX = 4;

/** The range end that means "no upper bound". */
const TO_THE_END = Uint8Array.of(0);

/** A request by the names of its fields. */
type Message = Readonly<Record<string, unknown>>;

/**
 * The target of a request: its keys and ranges, or the names of users, roles and members. Only the
 * fields listed here are read, so values and passwords stay out. Undefined: it has no target.
 */
export function targetOf(path: string, request: Uint8Array): string | undefined {
  try {
    if (path.startsWith('/dashboard/')) return pageTarget(request);
    if (path === '/quorate.v1.Maintenance/ChangeMembers') return memberTarget(request);
    if (path === '/quorate.v1.Maintenance/LimitUser') return textOf(decodeLimitUser(request).user);
    if (path === '/quorate.v1.Maintenance/ChangeQuota') {
      return textOf(decodeQuotaChange(request).prefix);
    }
    return joined(partsOf(decode(path, request), 0)) || undefined;
  } catch (error) {
    // The method itself refuses it.
    if (error instanceof DecodeError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** Joins a bounded number of names, without duplicates. */
export function joined(names: readonly string[]): string {
  const parts = [...new Set(names)];
  if (parts.length > PARTS_MAX) parts.splice(PARTS_MAX, parts.length, '…');
  return parts.join(', ');
}

/** One method lists, raises and disarms alarms, so the request has to be read. */
export function listsAlarms(path: string, request: Uint8Array): boolean {
  if (path !== '/etcdserverpb.Maintenance/Alarm') return false;
  try {
    return decode(path, request)['action'] === 0;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

/** Empty for a request that is not of etcd's API. @throws DecodeError */
function decode(path: string, request: Uint8Array): Message {
  return (ETCD_EXCHANGES.get(path)?.request.decode(request) ?? {}) as Message;
}

function partsOf(message: Message, depth: number): string[] {
  if (depth > DEPTH_MAX) return [];
  const { key, range_end: end, name, user, role, revision } = message;
  const ids = [message['ID'], message['memberID'], message['targetID']];
  const inner = ['perm', 'leader', 'request_put', 'request_range', 'request_delete_range'];
  const nested = [...inner, 'request_txn'].map((field) => message[field]);
  const lists = [message['success'], message['failure']].filter(Array.isArray).flat();
  return [
    ...[user, name, role].flatMap((each) => (isFilled(each) ? [textOf(each)] : [])),
    ...(key instanceof Uint8Array ? [rangeText(key, end instanceof Uint8Array ? end : null)] : []),
    ...ids.flatMap((each) => (typeof each === 'bigint' && each !== 0n ? [each.toString(16)] : [])),
    ...[message['peerURLs']].filter(Array.isArray).flat().map(textOf),
    ...('physical' in message ? [`revision ${String(revision)}`] : []),
    ...[...nested, ...lists].flatMap((each) => {
      return typeof each === 'object' && each !== null ? partsOf(each as Message, depth + 1) : [];
    }),
  ];
}

function isFilled(value: unknown): value is string | Uint8Array {
  return (typeof value === 'string' || value instanceof Uint8Array) && value.length > 0;
}

/** The dashboard's requests are JSON. @throws SyntaxError */
function pageTarget(request: Uint8Array): string | undefined {
  const fields = Object(JSON.parse(Buffer.from(request).toString())) as Message;
  const { type, key, member, name, peerUrl, replaces } = fields;
  const bytes = typeof key === 'string' ? Buffer.from(key, 'base64') : null;
  const parts = [type, bytes, member, name, peerUrl, replaces];
  return joined(parts.filter(isFilled).map(textOf)) || undefined;
}

function memberTarget(request: Uint8Array): string {
  const change = decodeChangeMembers(request);
  const id = 'memberId' in change ? [change.memberId.toString(16)] : [];
  const name = 'name' in change ? [textOf(change.name)] : [];
  return [change.type, ...id, ...name].join(' ');
}

/** `a`; `[a, b)`: from a up to but without b; `[a, )`: from a on. */
export function rangeText(key: Uint8Array, end: Uint8Array | null): string {
  if (end === null || end.length === 0) return textOf(key);
  return `[${textOf(key)}, ${equalBytes(end, TO_THE_END) ? '' : textOf(end)})`;
}

/**
 * Escapes a backslash as `\\` and each unprintable byte as `\xNN`. A leading `[` and a space after
 * a comma are escaped too, so no name looks like a range or like two names.
 */
export function textOf(value: string | Uint8Array): string {
  const bytes = Buffer.from(value as Uint8Array);
  const [encoding, hidden] = isUtf8(bytes)
    ? (['utf8', /[\p{C}\p{Zl}\p{Zp}]|^\[|(?<=,) /gu] as const)
    : (['latin1', /[^\x20-\x7e]|^\[|(?<=,) /g] as const);
  return bytes
    .toString(encoding)
    .replaceAll('\\', '\\\\')
    .replace(hidden, (character) =>
      Buffer.from(character, encoding).toString('hex').replace(/../g, '\\x$&'),
    );
}
