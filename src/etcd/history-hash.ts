import { ByteWriter, utf8Bytes } from '../lib/index.ts';
import { crc32c, joinedCrc32c } from './crc32c.ts';
import type { Change, ChangeId, HistorySpan } from './state-rows.ts';

/*
 * Computes the hash of hash-kv.ts in one pass over an immutable state, on a separate thread.
 *
 * Each key that existed at the compact revision C has one row up to C. That row counts if the key
 * is unchanged at the requested revision R. Every change after C points to its predecessor, which
 * identifies the old rows to skip. So the changes after C are read first, and the two checksums are
 * then combined.
 */

/** The changes of a state, each with a link to its key's previous change. */
export interface HistoryRows {
  /** Changes starting at `from`, ascending. */
  history(from: ChangeId): Iterable<{ readonly id: ChangeId; readonly change: PastChange }>;
}

interface PastChange extends Change {
  readonly before:
    | { readonly type: 'absent' }
    | { readonly type: 'live' | 'deleted'; readonly by: ChangeId };
}

/** `span.compacting` must be false. @throws DecodeError */
export function hashHistory(rows: HistoryRows, span: HistorySpan): number {
  const recent = sumOfRecent(rows, span);
  const old = sumOfOld(rows, span, recent.replaced);
  // If no key lives at R, etcd leaves nothing out.
  const livesAny = old.keys + recent.keysAdded > 0;
  const { sum } = livesAny ? old : sumOfOld(rows, span, new Set());
  return joinedCrc32c(sum, recent.sum, recent.bytes);
}

/** Identifies the old row that a change replaced. Almost always a number. */
type PlaceInHistory = number | string;

function placeOf({ revision, sub }: ChangeId): PlaceInHistory {
  return sub === 0 ? revision : `${revision}.${sub}`;
}

interface RecentSum {
  readonly sum: number;
  readonly bytes: number;
  /** Old rows whose keys have changed since. */
  readonly replaced: ReadonlySet<PlaceInHistory>;
  /** Keys made minus keys deleted. */
  readonly keysAdded: number;
}

function sumOfRecent(rows: HistoryRows, { revision, compactRevision }: HistorySpan): RecentSum {
  const replaced = new Set<PlaceInHistory>();
  const row = new RowSum();
  let keysAdded = 0;
  for (const { id, change } of rows.history({ revision: compactRevision + 1, sub: 0 })) {
    if (id.revision > revision) break;
    row.add(id, change);
    const { before, after } = change;
    const lived = before.type === 'live';
    if (lived && before.by.revision <= compactRevision) replaced.add(placeOf(before.by));
    keysAdded += (after === null ? 0 : 1) - (lived ? 1 : 0);
  }
  return { sum: row.sum, bytes: row.bytes, replaced, keysAdded };
}

/** `keys` is the number of keys at C. Keys deleted by then have no row in etcd. */
function sumOfOld(
  rows: HistoryRows,
  { compactRevision }: HistorySpan,
  replaced: ReadonlySet<PlaceInHistory>,
): { readonly sum: number; readonly keys: number } {
  const row = new RowSum(crc32c(BUCKET_NAME));
  let keys = 0;
  if (compactRevision === 0) return { sum: row.sum, keys };
  for (const { id, change } of rows.history({ revision: 0, sub: 0 })) {
    if (id.revision > compactRevision) break;
    if (change.after === null) continue;
    keys++;
    if (!replaced.has(placeOf(id))) row.add(id, change);
  }
  return { sum: row.sum, keys };
}

const BUCKET_NAME = utf8Bytes('key');

const UNDERSCORE = 0x5f;
const TOMBSTONE = 0x74;
/** Tags of mvccpb.KeyValue. */
const KEY = 0x0a;
const CREATE_REVISION = 0x10;
const MOD_REVISION = 0x18;
const VERSION = 0x20;
const VALUE = 0x2a;
const LEASE = 0x30;

/** Checksums the exact rows of key-bucket.ts without building them. */
class RowSum {
  readonly #writer = new ByteWriter();
  /** Revision, underscore, sub. */
  readonly #id = new Uint8Array(17).fill(UNDERSCORE, 8, 9);
  sum: number;
  bytes = 0;

  constructor(sum = 0) {
    this.sum = sum;
  }

  add(id: ChangeId, { key, after }: Change): void {
    const writer = this.#writer;
    writer.clear();
    setUint64(this.#id, 0, id.revision);
    setUint64(this.#id, 9, id.sub);
    writer.raw(this.#id);
    if (after === null) writer.u8(TOMBSTONE);
    writer.u8(KEY);
    writer.bytes(key);
    if (after !== null) {
      writer.u8(CREATE_REVISION);
      writer.varint(after.createRevision);
      writer.u8(MOD_REVISION);
      writer.varint(id.revision);
      writer.u8(VERSION);
      writer.varint(after.version);
      if (after.value.length > 0) {
        writer.u8(VALUE);
        writer.bytes(after.value);
      }
      if (after.lease !== null) writeLease(writer, after.lease);
    }
    this.sum = crc32c(writer.view(), this.sum);
    this.bytes += writer.length;
  }
}

/** Big-endian. */
function setUint64(bytes: Uint8Array, at: number, value: number): void {
  setUint32(bytes, at, Math.floor(value / 2 ** 32));
  setUint32(bytes, at + 4, value >>> 0);
}

function setUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

function writeLease(writer: ByteWriter, lease: bigint): void {
  writer.u8(LEASE);
  let rest = lease;
  for (; rest > 0x7fn; rest >>= 7n) writer.u8(Number(rest & 0x7fn) | 0x80);
  writer.u8(Number(rest));
}
