import { KEY_VALUE } from '../api/etcd/common.ts';
import { isInBounds, keyAfter, type Range, type RangeOrder } from '../api/index.ts';
import type { Work } from '../io/index.ts';
import { compareBytes } from '../lib/index.ts';
import type { EtcdContext } from './context.ts';
import { errorOf } from './errors.ts';
import type { Change, ChangeId, PastCounts, StateRows } from './file/state-rows.ts';

/*
 * Plans the answer to a large range over several turns. The plan lists each key's last change at
 * one revision, and the total size. It needs little memory. It stays valid during writes, because
 * the history at a fixed revision does not change.
 */

export interface RangePlan {
  readonly changes: readonly ChangeId[];
  readonly keysOnly: boolean;
  /** Size of the answer's keys and values, including tags and lengths. */
  readonly bytes: number;
  readonly more: boolean;
  readonly count: number;
}

export interface PlanOptions {
  /** The answer's revision. */
  readonly revision: number;
  /** Number of keys in the range, if already known. */
  readonly count: number | null;
}

/** Least cost of reading a key in a page, in bytes. */
const LOOK_BYTES = 512;
/** Rows that a turn may read to derive the count. */
const COUNT_STEPS_MAX = 256;
/** Values are sorted by a prefix of this length. Only ties are read again. */
const RANK_BYTES = 32;

/** A key that matches the request. */
interface Found {
  readonly by: ChangeId;
  readonly bytes: number;
  /** Its sort key in the requested order. */
  readonly rank: number | Uint8Array;
}

/**
 * Null when the revision was compacted meanwhile.
 * @throws GrpcError (rejects) when the member is closed.
 */
export function planRange(
  context: EtcdContext,
  range: Range,
  options: PlanOptions,
): Promise<RangePlan | null> {
  return context.pacer.run('awaited', planning(context, range, options));
}

function* planning(
  { member, limits }: EtcdContext,
  range: Range,
  options: PlanOptions,
): Work<RangePlan | null> {
  const search = new Search(range, options);
  for (;;) {
    const rows = member.rows();
    if (rows === null) throw errorOf({ code: 'STOPPING', message: '' });
    if (member.feed.compactRevision > options.revision) return null;
    if (search.isOver) return search.plan(rows);
    search.look(rows, limits.readPageBytesMax);
    search.shareCount(member.pastCounts());
    yield;
  }
}

class Search {
  readonly #range: Range;
  readonly #options: PlanOptions;
  /** The limit plus one, to detect that more keys exist. Sorting needs all keys. */
  readonly #neededMax: number;
  readonly #found: Found[] = [];
  #from: Uint8Array | null;
  /** Keys scanned so far. */
  #count = 0;
  /** Keys of the whole range; null while unknown. */
  #total: number | null;

  constructor(range: Range, options: PlanOptions) {
    const { limit, order, countOnly } = range;
    this.#range = range;
    this.#options = options;
    this.#total = options.count;
    const isSorted = order !== undefined && (order.target !== 'key' || order.descending);
    const isWhole = limit === null || isSorted;
    this.#neededMax = countOnly ? 0 : isWhole ? Number.MAX_SAFE_INTEGER : limit + 1;
    this.#from = range.range.from;
  }

  get isOver(): boolean {
    return this.#from === null;
  }

  /** Looks at the next keys. */
  look(rows: StateRows, bytesMax: number): void {
    const { range, bounds } = this.#range;
    const { revision } = this.#options;
    let bytesLeft = bytesMax;
    const from = this.#from ?? range.from;
    this.#from = null;
    for (const { key, by } of rows.keysAt({ from, to: range.to }, revision)) {
      this.#count++;
      bytesLeft -= Math.max(LOOK_BYTES, key.length);
      if (this.#found.length < this.#neededMax) {
        const change = changeAt(rows, by);
        const revisions = { modRevision: by.revision, createRevision: change.after.createRevision };
        if (isInBounds(revisions, bounds)) this.#found.push(this.#foundAt(by, change));
        bytesLeft -= change.after.value.length;
      } else if (this.#total !== null) return;
      if (bytesLeft > 0) continue;
      this.#from = keyAfter(key);
      return;
    }
  }

  /** The scan and the cache both work towards the count. The first to finish tells the other. */
  shareCount(counts: PastCounts): void {
    if (this.#total !== null || this.#found.length < this.#neededMax) return;
    const { range } = this.#range;
    const { revision } = this.#options;
    if (this.isOver) counts.remember(range, { revision, count: this.#count });
    else this.#total = counts.count(range, { revision, stepsMax: COUNT_STEPS_MAX });
  }

  plan(rows: StateRows): RangePlan {
    const { limit, order, keysOnly } = this.#range;
    const ordered = order === undefined ? this.#found : inOrder(this.#found, order, rows);
    const cut = limit === null ? ordered : ordered.slice(0, limit);
    return {
      changes: cut.map(({ by }) => by),
      keysOnly,
      bytes: cut.reduce((sum, { bytes }) => sum + bytes, 0),
      more: cut.length < ordered.length,
      count: this.#total ?? this.#count,
    };
  }

  #foundAt(by: ChangeId, change: LiveChange): Found {
    const { order, keysOnly } = this.#range;
    const bytes = fieldBytes(keyValueBytes(by, change, keysOnly));
    return { by, bytes, rank: order === undefined ? 0 : rankOf(by, change, order) };
  }
}

/** A change that did not delete its key. */
export type LiveChange = Change & { readonly after: NonNullable<Change['after']> };

/**
 * Looks up a key's last change as of an uncompacted revision.
 * @throws Error if the change is missing.
 */
export function changeAt(rows: Pick<StateRows, 'changeOf'>, id: ChangeId): LiveChange {
  const change = rows.changeOf(id);
  if (change === null || change.after === null) {
    throw new Error(`change ${id.revision}.${id.sub} of an existing key is not in the history`);
  }
  return { ...change, after: change.after };
}

/** Encoded size of a KeyValue, computed without reading the value's bytes. */
function keyValueBytes({ revision }: ChangeId, { key, after }: LiveChange, keysOnly: boolean) {
  const { createRevision, version, lease, value } = after;
  const head = KEY_VALUE.encode({
    key,
    create_revision: createRevision,
    mod_revision: revision,
    version,
    lease: lease ?? 0n,
  }).length;
  return keysOnly || value.length === 0 ? head : head + fieldBytes(value.length);
}

/** Encoded size of a field with `length` payload bytes and a field number below 16. */
export function fieldBytes(length: number): number {
  let bytes = 2;
  for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes + length;
}

function rankOf({ revision }: ChangeId, { after }: LiveChange, { target }: RangeOrder) {
  switch (target) {
    case 'key':
      return 0;
    case 'modRevision':
      return revision;
    case 'value':
      return after.value.slice(0, RANK_BYTES);
    default:
      return after[target];
  }
}

/** `found` is in key order and the sort is stable, so ties stay in key order. */
function inOrder(found: Found[], { target, descending }: RangeOrder, rows: StateRows): Found[] {
  if (target === 'key') return descending ? found.reverse() : found;
  const sign = descending ? -1 : 1;
  return found.sort((a, b) => sign * compareRanks(a, b, rows));
}

function compareRanks(a: Found, b: Found, rows: StateRows): number {
  if (typeof a.rank === 'number' || typeof b.rank === 'number') {
    return Number(a.rank) - Number(b.rank);
  }
  const order = compareBytes(a.rank, b.rank);
  if (order !== 0 || a.rank.length < RANK_BYTES) return order;
  return compareBytes(changeAt(rows, a.by).after.value, changeAt(rows, b.by).after.value);
}
