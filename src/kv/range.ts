import type { Range, RangeOrder, RevisionBounds } from '../api/index.ts';
import { compareBytes } from '../lib/index.ts';
import type { KeyRow } from './rows.ts';

/** A key of a range, without its value; a view. */
export interface FoundKey {
  readonly key: Uint8Array;
  readonly row: KeyRow;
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
 */
export function select(
  range: Range,
  keys: Iterable<FoundKey>,
  readValue: (row: KeyRow) => Uint8Array,
): Selection {
  const { limit, countOnly, order, bounds } = range;
  // One key beyond the limit shows that there are more. Sorting needs all keys.
  const neededMax = limit === null || order !== undefined ? Number.MAX_SAFE_INTEGER : limit + 1;
  const found: FoundKey[] = [];
  let count = 0;
  for (const each of keys) {
    count++;
    if (countOnly || found.length === neededMax) continue;
    if (bounds === undefined || isWithin(each.row, bounds)) found.push(each);
  }
  const ordered = order === undefined ? found : inOrder(found, order, readValue);
  const cut = limit === null ? ordered : ordered.slice(0, limit);
  return { found: cut, more: cut.length < ordered.length, count };
}

/** Like `select`, for keys that are already in the requested order. It stops after the limit. */
export function selectFirst(
  { limit, bounds }: Range,
  keys: Iterable<FoundKey>,
): Omit<Selection, 'count'> {
  const found: FoundKey[] = [];
  for (const each of keys) {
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

/** Ties stay in key order, because `found` is in key order and the sort is stable. */
function inOrder(
  found: FoundKey[],
  { target, descending }: RangeOrder,
  readValue: (row: KeyRow) => Uint8Array,
): readonly FoundKey[] {
  const sign = descending ? -1 : 1;
  switch (target) {
    case 'key':
      return descending ? found.reverse() : found;
    case 'value': {
      const valued = found.map((each) => ({ each, value: readValue(each.row) }));
      valued.sort((a, b) => sign * compareBytes(a.value, b.value));
      return valued.map(({ each }) => each);
    }
    default:
      return found.sort((a, b) => sign * (a.row[target] - b.row[target]));
  }
}
