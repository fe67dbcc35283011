import type { Range, RangeOrder, RevisionBounds } from '../api/index.ts';
import { compareBytes, type Work } from '../lib/index.ts';
import type { KeyRow } from './rows.ts';

/** A key of a range, without its value; a view. */
export interface FoundKey {
  readonly key: Uint8Array;
  readonly row: KeyRow;
}

/** New keys that gather at least before they are sorted, and the surplus is dropped. */
const SORT_KEYS_MIN = 64;

interface KeySource {
  valueOf(row: KeyRow): Uint8Array;
  shouldPause(): boolean;
}

/** A range's keys after filtering, sorting and limiting. */
export interface Selection {
  readonly found: readonly FoundKey[];
  /** Keys were left out because of the limit. */
  readonly more: boolean;
  /** Keys of the range, before bounds and limit. */
  readonly count: number;
}

/**
 * Follows etcd: filter by bounds, then sort, then limit. The count ignores bounds and limit. One
 * case differs: given a target without a direction, etcd limits before it sorts. That result is
 * useless, so we sort ascending first.
 *
 * `keysMax`: an answer with more keys is too large anyway, so only one more is returned.
 */
export function* select(
  range: Range,
  keys: Iterable<FoundKey>,
  source: KeySource,
  keysMax: number,
): Work<Selection> {
  const { limit, countOnly, order, bounds } = range;
  // One key beyond the limit shows that there are more.
  const neededMax = Math.min(limit ?? keysMax, keysMax) + 1;
  const first = (all: FoundKey[]): FoundKey[] =>
    (order === undefined ? all : inOrder(all, order, source)).slice(0, neededMax);
  let found: FoundKey[] = [];
  let count = 0;
  for (const each of keys) {
    if (source.shouldPause()) yield;
    count++;
    if (countOnly || (bounds !== undefined && !isWithin(each.row, bounds))) continue;
    if (found.push(each) > keysMax && (limit ?? found.length) > keysMax)
      return { found, more: true, count };
    if (found.length >= 2 * neededMax + SORT_KEYS_MIN) found = first(found);
  }
  const ordered = first(found);
  const cut = limit === null ? ordered : ordered.slice(0, limit);
  return { found: cut, more: cut.length < ordered.length, count };
}

/** Yields the keys, and adds the first `notedMax` to `noted`. */
export function* noting(
  keys: Iterable<FoundKey>,
  noted: FoundKey[],
  notedMax: number,
): Generator<FoundKey> {
  for (const key of keys) {
    if (noted.length < notedMax) noted.push(key);
    yield key;
  }
}

/** Like `select`, for keys that are already in the requested order. It stops after the limit. */
export function* selectFirst(
  { limit, bounds }: Range,
  keys: Iterable<FoundKey>,
  source: KeySource,
): Work<Omit<Selection, 'count'>> {
  const found: FoundKey[] = [];
  for (const each of keys) {
    if (source.shouldPause()) yield;
    if (bounds !== undefined && !isWithin(each.row, bounds)) continue;
    if (found.length === limit) return { found, more: true };
    found.push(each);
  }
  return { found, more: false };
}

/** True if the answer is the start or the end of the range in key order, or only its count. */
export function isInKeyOrder({ order, bounds, countOnly }: Range): boolean {
  return countOnly || (bounds === undefined && (order === undefined || order.target === 'key'));
}

function isWithin({ modRevision, createRevision }: KeyRow, bounds: RevisionBounds): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = bounds;
  return (
    (minModRevision === null || modRevision >= minModRevision) &&
    (maxModRevision === null || modRevision <= maxModRevision) &&
    (minCreateRevision === null || createRevision >= minCreateRevision) &&
    (maxCreateRevision === null || createRevision <= maxCreateRevision)
  );
}

/** Ties stay in key order, because they are so in `found`, and the sort is stable. */
function inOrder(
  found: FoundKey[],
  { target, descending }: RangeOrder,
  source: KeySource,
): FoundKey[] {
  const sign = descending ? -1 : 1;
  switch (target) {
    case 'key':
      return descending ? found.sort((a, b) => compareBytes(b.key, a.key)) : found;
    case 'value': {
      const valued = found.map((each) => ({ each, value: source.valueOf(each.row) }));
      valued.sort((a, b) => sign * compareBytes(a.value, b.value));
      return valued.map(({ each }) => each);
    }
    default:
      return found.sort((a, b) => sign * (a.row[target] - b.row[target]));
  }
}
