import { isInside, type KeyRange, keyAfter, prefixRange } from '../../api/index.ts';
import type { Base64, ChangeId, KeyHistory, Listing, Version } from '../../dashboard/index.ts';
import { GrpcError } from '../../grpc/index.ts';
import type { Work } from '../../io/index.ts';
import type { Change } from '../../kv/index.ts';
import { compareBytes, equalBytes } from '../../lib/index.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import type { Reader } from './reader.ts';
import { base64 } from './request.ts';

const SLASH = 0x2f;

/**
 * One level of the tree, built only from keys that the user may read. A folder costs one seek,
 * however many keys it has.
 */
export function* listKeys(reader: Reader, prefix: Uint8Array, start: Uint8Array): Work<Listing> {
  const entries: Listing['entries'][number][] = [];
  const wanted = prefixRange(prefix);
  let from: Uint8Array | null = larger(prefix, start);
  let ahead: readonly { readonly key: Uint8Array }[] = [];
  for (const allowed of reader.rights.read) {
    while (from !== null) {
      yield;
      from = larger(from, allowed.from);
      if (!isInside(from, wanted)) return { entries, next: null };
      if (!isInside(from, allowed)) break;
      const rest: KeyRange = { from, to: wanted.to };
      ahead = ahead.filter(({ key }) => isInside(key, rest));
      // Reading ahead pays among plain keys. After a folder, the next seek would skip them.
      const count = entries.at(-1)?.isFolder === false ? DASHBOARD_LIMITS.stepRows : 1;
      if (ahead.length === 0) ahead = reader.rows.keys(rest, count);
      const [found] = ahead;
      if (found === undefined || !isInside(found.key, allowed)) break;
      const slash: number = found.key.indexOf(SLASH, prefix.length);
      const isFolder = slash !== -1;
      const key: Uint8Array = isFolder ? found.key.subarray(0, slash + 1) : found.key;
      if (entries.length === DASHBOARD_LIMITS.rowsMax) return { entries, next: base64(key) };
      entries.push({ key: base64(key), isFolder });
      from = isFolder ? prefixRange(key).to : keyAfter(key);
    }
  }
  return { entries, next: null };
}

/** A page of a key's versions. `from` null starts at the newest. */
export function* historyOf(
  reader: Reader,
  key: Uint8Array,
  from: ChangeId | null,
): Work<KeyHistory> {
  reader.demand(key);
  const mayWrite = reader.rights.write.some((range) => isInside(key, range));
  const versions: Version[] = [];
  let next = from ?? reader.rows.lastChangeOf(key);
  while (next !== null && versions.length < DASHBOARD_LIMITS.rowsMax) {
    const change = changeOfKey(reader, key, next);
    if (change === null) return { versions, next: null, isCompacted: true, mayWrite };
    versions.push(versionOf(next, change));
    next = change.before.type === 'absent' ? null : change.before.by;
    yield;
  }
  return { versions, next, isCompacted: false, mayWrite };
}

/** The only read that gives the page a value. */
export function valueAt(reader: Reader, key: Uint8Array, id: ChangeId): Base64 {
  reader.demand(key);
  const value = changeOfKey(reader, key, id)?.after?.value;
  if (value !== undefined) return base64(value);
  const text = `the key has no value of revision ${id.revision}: it may be compacted, so reload`;
  throw new GrpcError('NOT_FOUND', text);
}

export function versionOf({ revision, sub }: ChangeId, { key, after }: Change): Version {
  const lease = after?.lease?.toString(16) ?? null;
  return { key: base64(key), id: { revision, sub }, bytes: after?.value.length ?? null, lease };
}

/** The id comes from the page, and may name a change of a key that the user may not read. */
function changeOfKey(reader: Reader, key: Uint8Array, id: ChangeId): Change | null {
  const change = reader.rows.changeOf(id);
  return change !== null && equalBytes(change.key, key) ? change : null;
}

function larger(a: Uint8Array, b: Uint8Array): Uint8Array {
  return compareBytes(a, b) >= 0 ? a : b;
}
