import {
  API_LIMITS,
  type Append,
  type AppendResult,
  type ChangesPage,
  type ChangesRequest,
  type Delete,
  type DeleteResult,
  isSingleKey,
  type KeyRange,
  type KeyValue,
  KvError,
  type Put,
  type PutResult,
  type Range,
  type RangeResult,
} from '../api/index.ts';
import { assert, ByteWriter, EMPTY_BYTES, type RangeSpan } from '../lib/index.ts';
import { Quotas } from './access/quotas.ts';
import { changesFrom } from './changes.ts';
import { deletionsSince } from './deletions.ts';
import type { Leases } from './leases.ts';
import { COUNT_LIMITS, type KvLimits } from './limits.ts';
import { keysAt, valueAt } from './mvcc-past.ts';
import { PastCounts } from './past-counts.ts';
import { type FoundKey, isInKeyOrder, type Selection, select, selectFirst } from './range.ts';
import {
  ABSENT,
  CHANGE_KEY_BYTES,
  type ChangeId,
  type KeyRow,
  type KeyState,
  readChangeId,
  readKeyRow,
  setChangeKey,
  writeChangeId,
  writeDeletion,
  writeKeyRow,
  writeUpdate,
} from './rows.ts';
import type { Tables } from './tables.ts';
import type { OperationTally } from './tally.ts';

/** A key's old and new state. The new value comes in two parts. */
interface NewVersion {
  readonly before: KeyRow | null;
  readonly lease: bigint | null;
  readonly head: Uint8Array;
  readonly tail: Uint8Array;
}

/** Maximum size of a key/value pair in an answer, beyond its key and value bytes. */
const KEY_VALUE_OVERHEAD_BYTES = 56;

/** Cost of reading a key, counted against the caller's limit, in bytes. */
const LOOK_BYTES = 64;

/**
 * Keys with all their versions, with etcd's semantics. Every command that changes something makes
 * one new revision, and all its changes share it.
 *
 * `history` has one row per change, with the new version and a link to the previous change. Rows
 * are only appended, and watches read them in order. `keys` points to each live key's last change,
 * and `deleted` to each deleted key's deletion. A value is stored once, with its change.
 */
export class Mvcc {
  readonly quotas: Quotas;
  readonly pastCounts: PastCounts;
  readonly #tables: Tables;
  readonly #limits: KvLimits;
  readonly #leases: Leases;
  readonly #row = new ByteWriter();
  readonly #keyRow = new ByteWriter();
  readonly #changeKey = new Uint8Array(CHANGE_KEY_BYTES);
  #revision: number;
  /** Changes of the command in progress; each makes a sub-revision. */
  #changes = 0;
  /** Bytes left for the answer of the current command or query. */
  #answerBytesLeft = 0;
  /** True if the caller set that limit. It then also limits the scanning time. */
  #isMetered = false;
  /** The oldest revision that can be read; 0 while nothing was compacted. */
  #compactRevision: number;

  constructor(options: {
    tables: Tables;
    limits: KvLimits;
    leases: Leases;
    revision: number;
    compactRevision: number;
  }) {
    this.#tables = options.tables;
    this.#limits = options.limits;
    this.quotas = new Quotas(options);
    this.pastCounts = new PastCounts(options.tables, () => this.#revision);
    this.#leases = options.leases;
    this.#revision = options.revision;
    this.#compactRevision = options.compactRevision;
  }

  get tally(): OperationTally {
    return this.#tables.tally;
  }

  /** Revision of the newest finished change; 1 in an empty store, grows by 1. */
  get revision(): number {
    return this.#revision;
  }

  /** The revision that a read sees. Inside a command, it includes the command's own changes. */
  get visibleRevision(): number {
    return this.#changes > 0 ? this.#revision + 1 : this.#revision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /**
   * Call before each command and query. Discards the leftovers of a refused command. A query may
   * set its own limit.
   */
  begin(answerBytesMax?: number): void {
    this.#changes = 0;
    this.quotas.begin();
    this.#answerBytesLeft = answerBytesMax ?? this.#limits.answerBytesMax;
    this.#isMetered = answerBytesMax !== undefined;
  }

  /** Call after a successful command. Makes its changes, if any, a revision; returns the count. */
  commit(): number {
    const changes = this.#changes;
    this.#revision = this.visibleRevision;
    this.#changes = 0;
    this.quotas.commit();
    return changes;
  }

  /** After the last command of a batch. */
  endBatch(): void {
    this.quotas.endBatch((row) => this.valueOf(row));
  }

  /**
   * Refuses reads below `revision` from now on. `Compaction` removes the rows later.
   * @throws KvError COMPACTED if it is not above the compact revision; FUTURE_REVISION.
   */
  compactTo(revision: number): void {
    if (revision <= this.#compactRevision) throw compacted(this.#compactRevision);
    if (revision > this.#revision) throw inFuture();
    this.#compactRevision = revision;
  }

  // ── reading ──────────────────────────────────────────────────────────────────────────────────

  /** The key as it is now, or null. */
  find(key: Uint8Array): KeyRow | null {
    const row = this.#tables.get('keys', key);
    return row === null ? null : readKeyRow(row);
  }

  /** The keys of a range as they are now, in order; views, see `OrderedStore`. */
  *keys(range: RangeSpan): Generator<FoundKey> {
    for (const { key, value } of this.#tables.range('keys', range)) {
      yield { key, row: readKeyRow(value) };
    }
  }

  /** The value of a key as it is now; a view. */
  valueOf({ modRevision, modSub }: KeyRow): Uint8Array {
    return valueAt(this.#tables, { revision: modRevision, sub: modSub });
  }

  /**
   * Keys and values in the result are views. Copy them if the state changes before encoding.
   * @throws KvError FUTURE_REVISION, COMPACTED, TOO_LARGE.
   */
  range(range: Range): RangeResult {
    this.tally.ranges++;
    const past = this.#pastRevision(range);
    if (!isInKeyOrder(range)) {
      const isQueue = past === null && range.order?.target === 'createRevision';
      return isQueue ? this.#rangeByCreation(range) : this.#rangeOf(range, past);
    }
    if (past !== null) return this.#rangeOfPast(range, past);
    if (isSingleKey(range.range)) return this.#rangeOfOne(range);
    return this.#rangeOfFirst(range, this.#keysInOrder(range, null), null);
  }

  /** The first keys of a range, without scanning the rest. See `Query.page`. */
  page(range: Range): RangeResult {
    if (range.countOnly || !isInKeyOrder(range)) return this.range(range);
    this.tally.ranges++;
    const kvs: KeyValue[] = [];
    let bytes = 0;
    let more = false;
    for (const { key, row } of this.#keysInOrder(range, this.#pastRevision(range))) {
      more = kvs.length === range.limit || bytes >= API_LIMITS.pageBytes;
      if (more) break;
      const kv = this.#answerWith(key, row, range.keysOnly);
      bytes += key.length + kv.value.length + KEY_VALUE_OVERHEAD_BYTES;
      kvs.push(kv);
    }
    return { type: 'range', revision: this.visibleRevision, kvs, more, count: kvs.length };
  }

  /** True if a key of the range was deleted after `revision`, or compaction hides that. */
  mayHaveLost(range: KeyRange, revision: number): boolean {
    if (revision < this.#compactRevision) return true;
    for (const { value } of deletionsSince(this.#tables, range, revision)) {
      if (readChangeId(value).revision > revision) return true;
    }
    return false;
  }

  /** Null for a read of the present. @throws KvError FUTURE_REVISION, COMPACTED. */
  #pastRevision({ revision }: Range): number | null {
    if (revision === null) return null;
    if (revision > this.#revision) throw inFuture();
    if (revision < this.#compactRevision) throw compacted(this.#compactRevision);
    return revision < this.visibleRevision ? revision : null;
  }

  /** The keys in the direction of the answer. `past` is null for the current keys. */
  #keysInOrder({ range, order }: Range, past: number | null): Iterable<FoundKey> {
    const span = { ...range, reverse: order?.descending === true };
    return past === null ? this.keys(span) : keysAt(this.#tables, span, past);
  }

  /** Looks at every key of the range. */
  #rangeOf(range: Range, past: number | null): RangeResult {
    const keys = past === null ? this.keys(range.range) : keysAt(this.#tables, range.range, past);
    return this.#resultOf(
      range,
      select(range, this.#metered(keys), (row) => this.valueOf(row)),
    );
  }

  /** Looks at every key only if the range's order is not cached. */
  #rangeByCreation(range: Range): RangeResult {
    const { creationOrders } = this.#tables;
    const order = creationOrders.find(range.range);
    if (order === null) {
      const keys = [...this.#metered(this.keys(range.range))];
      if (range.limit !== null) creationOrders.remember(range.range, keys);
      return this.#resultOf(
        range,
        select(range, keys, (row) => this.valueOf(row)),
      );
    }
    const keys = order.keys(range, (key) => this.find(key));
    return this.#resultOf(range, {
      ...selectFirst(range, this.#metered(keys)),
      count: order.count,
    });
  }

  #resultOf(range: Range, { found, more, count }: Selection): RangeResult {
    const kvs = found.map(({ key, row }) => this.#answerWith(key, row, range.keysOnly));
    return { type: 'range', revision: this.visibleRevision, kvs, more, count };
  }

  *#metered(keys: Iterable<FoundKey>): Generator<FoundKey> {
    for (const key of keys) {
      if (this.#isMetered) this.#spendBytes(LOOK_BYTES);
      yield key;
    }
  }

  #rangeOfOne(range: Range): RangeResult {
    const key = range.range.from;
    const row = this.find(key);
    const wanted = row === null || range.countOnly ? [] : [row];
    const kvs = wanted.map((each) => this.#answerWith(key, each, range.keysOnly));
    const count = row === null ? 0 : 1;
    return { type: 'range', revision: this.visibleRevision, kvs, more: false, count };
  }

  /** Scans the whole range only if its count is not known. */
  #rangeOfPast(range: Range, revision: number): RangeResult {
    const isWhole = (range.limit === null && !range.countOnly) || isSingleKey(range.range);
    if (isWhole || this.#changes > 0) return this.#rangeOf(range, revision);
    const count = this.pastCounts.count(range.range, { revision, stepsMax: COUNT_LIMITS.stepsMax });
    if (count !== null) return this.#rangeOfFirst(range, this.#keysInOrder(range, revision), count);
    const result = this.#rangeOf(range, revision);
    this.pastCounts.remember(range.range, { revision, count: result.count });
    return result;
  }

  /** Reads only the keys of the answer. `known` is the range's count; null for current keys. */
  #rangeOfFirst(range: Range, keys: Iterable<FoundKey>, known: number | null): RangeResult {
    const kvs: KeyValue[] = [];
    let hasRest = false;
    for (const { key, row } of keys) {
      hasRest = range.countOnly || kvs.length === range.limit;
      if (hasRest) break;
      kvs.push(this.#answerWith(key, row, range.keysOnly));
    }
    const count = hasRest ? (known ?? this.#tables.countKeys(range.range)) : kvs.length;
    const more = hasRest && !range.countOnly;
    return { type: 'range', revision: this.visibleRevision, kvs, more, count };
  }

  /**
   * A page of the history.
   * @throws KvError COMPACTED.
   */
  changes(request: ChangesRequest): ChangesPage {
    const span = { compactRevision: this.#compactRevision, revision: this.#revision };
    if (request.from < span.compactRevision) throw compacted(span.compactRevision);
    return changesFrom(this.#tables, span, request);
  }

  #answerWith(key: Uint8Array, row: KeyRow, keysOnly: boolean): KeyValue {
    const { createRevision, modRevision, version, lease } = row;
    const value = keysOnly ? EMPTY_BYTES : this.valueOf(row);
    const kv = { key, value, createRevision, modRevision, version };
    return this.spend(lease === null ? kv : { ...kv, lease });
  }

  /**
   * Copies of the lease's keys, in order.
   * @throws KvError TOO_LARGE.
   */
  attachedKeys(lease: bigint): Uint8Array[] {
    return Array.from(this.#leases.keysOf(lease), (key) => {
      this.#spendBytes(key.length);
      return key;
    });
  }

  /** Counts a key that goes into the answer. @throws KvError TOO_LARGE. */
  spend(kv: KeyValue): KeyValue {
    this.#spendBytes(kv.key.length + kv.value.length);
    return kv;
  }

  #spendBytes(bytes: number): void {
    this.#answerBytesLeft -= bytes + KEY_VALUE_OVERHEAD_BYTES;
    if (this.#answerBytesLeft >= 0) return;
    const max = this.#limits.answerBytesMax;
    throw new KvError('TOO_LARGE', `answer is larger than ${max} bytes, ask for less`);
  }

  // ── changing ─────────────────────────────────────────────────────────────────────────────────

  /**
   * @throws KvError LEASE_NOT_FOUND; INVALID_ARGUMENT for `ignoreValue` or `ignoreLease` on a
   *   missing key; NO_SPACE beyond a quota, like `append`.
   */
  put(put: Put): PutResult {
    this.tally.puts++;
    const { key, prevKv } = put;
    const old = this.#tables.get('keys', key);
    const before = old === null ? null : readKeyRow(old);
    if (put.lease !== undefined) this.#leases.demand(put.lease);
    if (before === null && (put.ignoreValue === true || put.ignoreLease === true)) {
      throw new KvError('INVALID_ARGUMENT', 'key not found');
    }
    const previous =
      prevKv && before !== null ? ownedKeyValue(this.#answerWith(key, before, false)) : null;
    const keptValue = put.ignoreValue === true && before !== null;
    const lease = put.ignoreLease === true ? (before?.lease ?? null) : (put.lease ?? null);
    this.#writeKey(key, old, {
      before,
      lease,
      head: keptValue ? this.valueOf(before) : EMPTY_BYTES,
      tail: put.value,
    });
    return { type: 'put', revision: this.visibleRevision, prevKv: previous };
  }

  /** @throws KvError TOO_LARGE when the value would outgrow its limit. */
  append({ key, value }: Append): AppendResult {
    this.tally.puts++;
    const old = this.#tables.get('keys', key);
    const before = old === null ? null : readKeyRow(old);
    const head = before === null ? EMPTY_BYTES : this.valueOf(before);
    const valueBytes = head.length + value.length;
    if (valueBytes > this.#limits.valueBytesMax) {
      const max = this.#limits.valueBytesMax;
      throw new KvError('TOO_LARGE', `value would be longer than ${max} bytes`);
    }
    this.#writeKey(key, old, { before, lease: before?.lease ?? null, head, tail: value });
    return { type: 'append', revision: this.visibleRevision, valueBytes };
  }

  delete({ range, prevKv }: Delete): DeleteResult {
    this.tally.deletes++;
    const doomed: { key: Uint8Array; old: Uint8Array }[] = [];
    const prevKvs: KeyValue[] = [];
    for (const { key, value } of this.#tables.range('keys', range)) {
      doomed.push({ key: key.slice(), old: value.slice() });
      if (prevKv) prevKvs.push(ownedKeyValue(this.#answerWith(key, readKeyRow(value), false)));
    }
    for (const { key, old } of doomed) this.#deleteKey(key, old);
    return { type: 'delete', revision: this.visibleRevision, deleted: doomed.length, prevKvs };
  }

  /** Deletes the lease's keys and returns their number. */
  deleteAttached(lease: bigint): number {
    const keys = [...this.#leases.keysOf(lease)];
    for (const key of keys) {
      const old = this.#tables.get('keys', key);
      assert(old !== null, 'a key that is not there ends with a lease', { lease });
      this.#deleteKey(key, old.slice());
    }
    return keys.length;
  }

  #deleteKey(key: Uint8Array, old: Uint8Array): void {
    const change = this.#nextChange();
    const before = readKeyRow(old);
    const { modRevision, modSub, lease } = before;
    if (this.quotas.covers(key)) this.quotas.add(key, -key.length - this.valueOf(before).length);
    this.#leases.move(key, lease, null);
    const row = this.#row;
    row.clear();
    writeDeletion(row, key, { revision: modRevision, sub: modSub });
    this.#putChange(change);
    row.clear();
    writeChangeId(row, change);
    this.#tables.put('deleted', key, row.view(), null);
    this.#tables.remove('keys', key, old);
  }

  /** Writes a new version of a key. `old` is its previous row. */
  #writeKey(key: Uint8Array, old: Uint8Array | null, version: NewVersion): void {
    const { before, lease, head, tail } = version;
    if (this.quotas.covers(key)) this.#countBytes(key, version);
    const change = this.#nextChange();
    this.#leases.move(key, before?.lease ?? null, lease);
    const after: KeyRow = {
      createRevision: before?.createRevision ?? change.revision,
      modRevision: change.revision,
      modSub: change.sub,
      version: (before?.version ?? 0) + 1,
      lease,
    };
    const state = before === null ? this.#revive(key) : lastState(before);
    const row = this.#row;
    row.clear();
    writeUpdate(row, { key, before: state, after });
    row.raw(head);
    row.raw(tail);
    this.#putChange(change);
    this.#keyRow.clear();
    writeKeyRow(this.#keyRow, after);
    this.#tables.put('keys', key, this.#keyRow.view(), old);
  }

  /** @throws KvError NO_SPACE before anything has changed. */
  #countBytes(key: Uint8Array, { before, head, tail }: NewVersion): void {
    const usedBytes = before === null ? 0 : key.length + this.valueOf(before).length;
    this.quotas.add(key, key.length + head.length + tail.length - usedBytes);
    // A transaction is checked as a whole, because it can be rolled back.
    if (!this.#tables.hasJournal) this.quotas.demandRoom();
  }

  /** Appends the encoded row to the history. */
  #putChange(change: ChangeId): void {
    setChangeKey(this.#changeKey, change);
    this.#tables.put('history', this.#changeKey, this.#row.view(), null);
  }

  /** Returns the previous state of a key being created, and removes its row from `deleted`. */
  #revive(key: Uint8Array): KeyState {
    const deletion = this.#tables.get('deleted', key);
    if (deletion === null) return ABSENT;
    const by = readChangeId(deletion);
    this.#tables.remove('deleted', key, deletion);
    return { type: 'deleted', by };
  }

  #nextChange(): ChangeId {
    return { revision: this.#revision + 1, sub: this.#changes++ };
  }
}

function lastState({ modRevision, modSub }: KeyRow): KeyState {
  return { type: 'live', by: { revision: modRevision, sub: modSub } };
}

function inFuture(): KvError {
  return new KvError('FUTURE_REVISION', 'required revision is a future revision');
}

function compacted(compactRevision: number): KvError {
  return new KvError('COMPACTED', 'required revision has been compacted', { compactRevision });
}

/** Copies the key and value bytes. */
export function ownedKeyValue(kv: KeyValue): KeyValue {
  return { ...kv, key: kv.key.slice(), value: kv.value.slice() };
}
