import { KEY_VALUE } from '../api/etcd/common.ts';
import { isInBounds, keyAfter, type Range, type RangeOrder } from '../api/index.ts';
import type { Work } from '../io/index.ts';
import { compareBytes, sortInSteps } from '../lib/index.ts';
import type { EtcdContext } from './context.ts';
import { errorOf, etcdError } from './errors.ts';
import { ChangeList } from './file/change-list.ts';
import type { Change, ChangeId, PastCounts, StateRows } from './file/state-rows.ts';

/*
 * Plans the answer to a large range over several turns. The plan lists each key's last change at
 * one revision, and the total size. It needs little memory. It stays valid during writes, because
 * the history at a fixed revision does not change.
 */

export interface RangePlan {
  readonly changes: ChangeList;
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

/** Keys that a step may move while it sorts. */
const STEP_MOVES = 64;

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
  let rows: StateRows;
  const steps = new Search(range, options).run({ rows: () => rows, member, limits });
  for (;;) {
    const current = member.rows();
    if (current === null) throw errorOf({ code: 'STOPPING', message: '' });
    if (member.feed.compactRevision > options.revision) return null;
    rows = current;
    const step = steps.next();
    if (step.done === true) return step.value;
    yield;
  }
}

interface SearchParts extends Pick<EtcdContext, 'member' | 'limits'> {
  /** Valid in this step. */
  readonly rows: () => StateRows;
}

class Search {
  readonly #range: Range;
  readonly #options: PlanOptions;
  /** Null for the order of the scan. */
  readonly #order: RangeOrder | null;
  /** The limit plus one, to detect that more keys exist. Sorting needs all keys. */
  readonly #neededMax: number;
  /** Keys within the bounds so far. */
  #matches = 0;
  /** Those that a sort may still bring into the answer. */
  #unsorted: Found[] = [];
  readonly #changes = new ChangeList();
  #bytes = 0;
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
    this.#order = isSorted ? order : null;
    const isWhole = limit === null || isSorted;
    this.#neededMax = countOnly ? 0 : isWhole ? Number.MAX_SAFE_INTEGER : limit + 1;
    this.#from = range.range.from;
  }

  *run({ rows, member, limits }: SearchParts): Work<RangePlan> {
    const { limit, keysOnly } = this.#range;
    if (this.#total === null && this.#neededMax < Number.MAX_SAFE_INTEGER) {
      member.pastCounts().prepareBriefly(this.#range.range, this.#options.revision);
    }
    while (this.#from !== null) {
      this.#look(rows(), limits.readPageBytesMax);
      this.#shareCount(member.pastCounts());
      yield;
      if (limit !== null && this.#unsorted.length > 2 * limit) yield* this.#sort(rows);
      if (this.#unsorted.length > limits.sortedKeysMax) {
        const said = `more than ${limits.sortedKeysMax} keys to sort`;
        throw etcdError('RESOURCE_EXHAUSTED', `${said}: set a limit of at most half as many`);
      }
    }
    yield* this.#sort(rows);
    for (const found of this.#unsorted) {
      this.#take(found);
      if (this.#changes.length % STEP_MOVES === 0) yield;
    }
    const more = this.#changes.length < this.#matches;
    const count = this.#total ?? this.#count;
    return { changes: this.#changes, keysOnly, bytes: this.#bytes, more, count };
  }

  /** Looks at the next keys. */
  #look(rows: StateRows, bytesMax: number): void {
    const { range, bounds } = this.#range;
    const { revision } = this.#options;
    let bytesLeft = bytesMax;
    const from = this.#from ?? range.from;
    this.#from = null;
    for (const { key, by } of rows.keysAt({ from, to: range.to }, revision)) {
      if (by !== null) this.#count++;
      bytesLeft -= Math.max(LOOK_BYTES, key.length);
      if (this.#matches >= this.#neededMax) {
        if (this.#total !== null) return;
      } else if (by !== null) {
        const change = changeAt(rows, by);
        const revisions = { modRevision: by.revision, createRevision: change.after.createRevision };
        if (isInBounds(revisions, bounds)) this.#match(by, change);
        bytesLeft -= change.after.value.length;
      }
      if (bytesLeft > 0) continue;
      this.#from = keyAfter(key);
      return;
    }
  }

  /** The scan and the cache both work towards the count. The first to finish tells the other. */
  #shareCount(counts: PastCounts): void {
    if (this.#total !== null || this.#matches < this.#neededMax) return;
    const { range } = this.#range;
    const { revision } = this.#options;
    if (this.#from === null) counts.remember(range, { revision, count: this.#count });
    else this.#total = counts.count(range, { revision, stepsMax: COUNT_STEPS_MAX });
  }

  #match(by: ChangeId, change: LiveChange): void {
    const bytes = fieldBytes(keyValueBytes(by, change, this.#range.keysOnly));
    const place = this.#matches++;
    if (this.#order === null) this.#take({ by, bytes });
    else this.#unsorted.push({ by, bytes, rank: rankOf(by, change, this.#order) ?? place });
  }

  #take({ by, bytes }: Omit<Found, 'rank'>): void {
    if (this.#changes.length === this.#range.limit) return;
    this.#changes.push(by);
    this.#bytes += bytes;
  }

  /** Drops the keys beyond the limit. Ties stay in key order, because the sort is stable. */
  *#sort(rows: () => StateRows): Work<void> {
    const sign = this.#order?.descending === true ? -1 : 1;
    const compare = (a: Found, b: Found): number => sign * compareRanks(a, b, rows());
    let moves = 0;
    const sorted = yield* sortInSteps(this.#unsorted, compare, () => ++moves % STEP_MOVES === 0);
    this.#unsorted = sorted.slice(0, this.#range.limit ?? sorted.length);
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

/** Null for the key, whose rank is its place in the scan. */
function rankOf({ revision }: ChangeId, { after }: LiveChange, { target }: RangeOrder) {
  switch (target) {
    case 'key':
      return null;
    case 'modRevision':
      return revision;
    case 'value':
      return after.value.slice(0, RANK_BYTES);
    default:
      return after[target];
  }
}

function compareRanks(a: Found, b: Found, rows: StateRows): number {
  if (typeof a.rank === 'number' || typeof b.rank === 'number') {
    return Number(a.rank) - Number(b.rank);
  }
  const order = compareBytes(a.rank, b.rank);
  if (order !== 0 || a.rank.length < RANK_BYTES) return order;
  return compareBytes(changeAt(rows, a.by).after.value, changeAt(rows, b.by).after.value);
}
