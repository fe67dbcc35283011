import { isInside, prefixRange } from '../../api/index.ts';
import type { Count, Deletion, Deletions, FolderRow, KeyRow, Rows } from '../../dashboard/index.ts';
import type { Work } from '../../io/index.ts';
import type { ListedKey } from '../../kv/index.ts';
import { parseKey } from '../../undo/index.ts';
import { KeyCursor, Room } from './cursor.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import type { Reader } from './reader.ts';
import { base64 } from './request.ts';

/* The keys as a tree. Passing a folder costs one seek, however many keys it has. */

const [SLASH, COLON] = [0x2f, 0x3a];
/** The search for deletions leaves a folder after one to two such shares of its limit. */
const FOLDER_SHARE = 0.05;
const { scannedMax, deletionsMax, deletionsExaminedMax } = DASHBOARD_LIMITS;

/** The existing or deleted keys with a prefix, from a key on. */
export interface Branch {
  readonly prefix: Uint8Array;
  readonly from: Uint8Array;
  readonly isDeleted: boolean;
}

/** A key, or a folder with its first key. */
interface Child {
  readonly first: ListedKey;
  readonly folder: Uint8Array | null;
}

/** The folders share one limit for counting. Small ones leave their share to the others. */
export function* foldersOf(reader: Reader, branch: Branch): Work<Rows<FolderRow>> {
  const { rows: children, next } = yield* childrenOf(reader, branch, 'folders');
  const tallies = children
    .flatMap(({ folder }) => folder ?? [])
    .map((folder) => ({
      cursor: new KeyCursor(reader, prefixRange(folder), branch.isDeleted),
      row: { key: base64(folder), count: 0, hasMore: true },
    }));
  let cost = 0;
  for (let open = tallies; open.length > 0 && cost < scannedMax;) {
    const share = Math.ceil((scannedMax - cost) / open.length);
    for (const { cursor, row } of open) {
      const before = cursor.cost;
      const counted = yield* countOn(cursor, before + share);
      row.count += counted.count;
      row.hasMore = counted.next !== null;
      cost += cursor.cost - before;
    }
    open = open.filter(({ row }) => row.hasMore);
  }
  return { rows: tallies.map(({ row }) => row), next };
}

/** The keys that are in no deeper folder. It reads no value, because values may be huge. */
export function* keysOf(reader: Reader, branch: Branch): Work<Rows<KeyRow>> {
  const { rows: children, next } = yield* childrenOf(reader, branch, 'keys');
  const rows: KeyRow[] = [];
  for (const { first } of children) {
    const { key, id, lease } = first;
    rows.push({ key: base64(key), id, at: reader.timeOf(id.revision), life: reader.lifeOf(lease) });
    yield;
  }
  return { rows, next };
}

export function countOf(reader: Reader, branch: Branch): Work<Count> {
  return countOn(cursorOf(reader, branch), scannedMax);
}

function* countOn(cursor: KeyCursor, costMax: number): Work<Count> {
  let count = 0;
  while (cursor.cost < costMax && (yield* cursor.take()) !== null) count++;
  const next = yield* cursor.peek();
  return { count, next: next && base64(next.key) };
}

function cursorOf(reader: Reader, { prefix, from, isDeleted }: Branch): KeyCursor {
  const cursor = new KeyCursor(reader, prefixRange(prefix), isDeleted);
  cursor.skipTo(from);
  return cursor;
}

/** A page can be short or empty and still have a next one, if the search reached its limit. */
function* childrenOf(
  reader: Reader,
  branch: Branch,
  wanted: 'folders' | 'keys',
): Work<Rows<Child>> {
  const cursor = cursorOf(reader, branch);
  const room = new Room();
  const rows: Child[] = [];
  for (let isFirst = true; ; isFirst = false) {
    const first = yield* cursor.take();
    if (first === null) return { rows, next: null };
    let folder = folderOf(first.key, branch.prefix.length);
    if (folder?.at(-1) === COLON) {
      // A colon in a single key is mostly part of a time or an address.
      const second = yield* cursor.peek();
      if (second === null || !isInside(second.key, prefixRange(folder))) folder = null;
    }
    const name = folder ?? first.key;
    const isWanted = wanted !== (folder === null ? 'folders' : 'keys');
    if ((cursor.isSpent && !isFirst) || (isWanted && room.isFull)) {
      return { rows, next: base64(name) };
    }
    if (folder !== null) cursor.skipTo(prefixRange(folder).to);
    if (!isWanted) continue;
    rows.push({ first, folder });
    room.addRow(name.length);
  }
}

function folderOf(key: Uint8Array, start: number): Uint8Array | null {
  for (let at = start; at < key.length; at++) {
    if (key[at] === SLASH || key[at] === COLON) return key.slice(0, at + 1);
  }
  return null;
}

/** The keys that one revision deleted, and that are still missing. */
interface Group {
  readonly first: ListedKey;
  last: ListedKey;
  count: number;
  /** The search skipped keys after one of these. */
  isCut: boolean;
  /** All are keys of queues. */
  isOfQueues: boolean;
  /** The ids of jobs among them, and the failed jobs. */
  ids: number;
  failures: number;
}

/** The newest deletions below a prefix. Expired keys, released locks and jobs would hide others. */
export function* deletionsOf(reader: Reader, prefix: Uint8Array): Work<Deletions> {
  const { groups, isPartial } = yield* groupsOf(reader, prefix);
  const room = new Room();
  const rows: Deletion[] = [];
  for (const revision of Float64Array.from(groups.keys()).sort().reverse()) {
    yield;
    if (revision <= reader.rows.span.compactRevision) break;
    if (rows.length === deletionsMax || room.isFull) break;
    const group = groups.get(revision) as Group;
    const { first, last, count, isCut } = group;
    if (isRoutine(reader, group) && !(isCut && count > 1) && parseKey(prefix) === null) continue;
    if (hadLease(reader, first) && (count === 1 || hadLease(reader, last))) continue;
    const end = isPartial ? yield* endOf(reader, last, prefix) : last.key;
    const hasMore = end !== last.key || (isCut && count > 1);
    const isFolder = count > 1 || hasMore;
    const key = isFolder ? commonFolder([first.key, last.key, end], prefix) : first.key;
    rows.push({
      key: base64(key),
      isFolder,
      revision,
      at: reader.timeOf(revision),
      count,
      hasMore,
    });
    room.addRow(key.length);
  }
  return { rows, isPartial };
}

/** One inner folder gets only a share of the search, so that a busy cache does not use it up. */
function* groupsOf(
  reader: Reader,
  prefix: Uint8Array,
): Work<{ groups: Map<number, Group>; isPartial: boolean }> {
  const cursor = new KeyCursor(reader, prefixRange(prefix), true);
  const groups = new Map<number, Group>();
  const spent = (): number => cursor.cost / scannedMax + groups.size / deletionsExaminedMax;
  let isPartial = false;
  for (let start = { key: prefix, spent: 0 }; spent() < 1;) {
    const found = yield* cursor.take();
    if (found === null) return { groups, isPartial };
    const group = groups.get(found.id.revision) ?? {
      first: found,
      last: found,
      count: 0,
      isCut: false,
      ...{ isOfQueues: true, ids: 0, failures: 0 },
    };
    group.last = found;
    group.count++;
    noteKind(group, found.key);
    groups.set(found.id.revision, group);
    if (spent() - start.spent < FOLDER_SHARE) continue;
    const folder = commonFolder([start.key, found.key], prefix);
    start = { key: found.key, spent: spent() };
    if (folder.length === prefix.length) continue;
    cursor.skipTo(prefixRange(folder).to);
    [group.isCut, isPartial] = [true, true];
  }
  return { groups, isPartial: true };
}

function noteKind(group: Group, key: Uint8Array): void {
  const recipe = parseKey(key);
  if (recipe === null || !('root' in recipe)) group.isOfQueues = false;
  else if (recipe.kind === 'id') group.ids++;
  else if (recipe.kind === 'failed') group.failures++;
}

/**
 * A job keeps its id while it moves. A cancel or retry concerns one job, and also writes keys.
 * So a person's deletion of a queue or of a job is not routine.
 */
function isRoutine(reader: Reader, { isOfQueues, ids, failures, first, count }: Group): boolean {
  if (!isOfQueues || ids + failures > 1) return false;
  return ids + failures === 0 || reader.rows.startOf({ ...first.id, sub: count }) !== null;
}

/** A deletion's last key, by a binary search. Without it, an undo would miss the unread keys. */
function* endOf(reader: Reader, known: ListedKey, prefix: Uint8Array): Work<Uint8Array> {
  const range = prefixRange(prefix);
  let { key, id } = known;
  for (let step = 2 ** 30; step >= 1; step /= 2) {
    yield;
    const later = { ...id, sub: id.sub + step };
    const change = reader.rows.startOf(later);
    if (change?.after !== null || !isInside(change.key, range)) continue;
    if (reader.mayRead(change.key)) [key, id] = [new Uint8Array(change.key), later];
  }
  return key;
}

function hadLease({ rows }: Reader, { id }: ListedKey): boolean {
  const before = rows.startOf(id)?.before;
  return before?.type === 'live' && rows.startOf(before.by)?.after?.lease !== null;
}

function commonFolder(keys: readonly Uint8Array[], prefix: Uint8Array): Uint8Array {
  const [first = prefix] = keys;
  let end = prefix.length;
  for (let at = end; at < first.length && keys.every((key) => key[at] === first[at]); at++) {
    if (first[at] === SLASH || first[at] === COLON) end = at + 1;
  }
  return first.subarray(0, end);
}
