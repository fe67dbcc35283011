import { isSingleKey, keyAfter, type Range, type RangeResult } from '../api/index.ts';
import { warnOnce } from '../io/index.ts';
import { equalBytes } from '../lib/index.ts';
import type { Core } from './core.ts';

/*
 * A loop reads pages by moving `from` past the last key. That is right only in the ascending order
 * of keys. Each of its requests is valid by itself, so only the page before it shows the mistake.
 */

interface Page {
  readonly query: Range;
  readonly lastKey: Uint8Array;
}

/** A clerk's latest page in another order that had more keys after it. Namespaces share it. */
const lastPages = new WeakMap<Core['events'], Page>();

/** Call it with each answer of `range`. */
export function checkPageOrder(core: Core, query: Range, { kvs, more }: RangeResult): void {
  const { order } = query;
  if (order === undefined || (order.target === 'key' && !order.descending)) return;
  const before = lastPages.get(core.events);
  if (before !== undefined && goesOnWrongly(before, query)) {
    const said =
      order.target === 'key'
        ? 'with descending, a from at the last key repeats the page. Give that key as to instead'
        : `with sortBy: '${order.target}', a span that is cut at the last key skips and repeats ` +
          'keys. Read all keys in one range, or use scan and sort them yourself';
    warnOnce('QUORATE_PAGE_ORDER', `range: ${said}`);
  }
  const last = kvs.at(-1);
  // The highest key alone is no page: a poll for newer keys rightly goes on from it.
  const isHighestKey = order.target === 'key' && kvs.length === 1;
  if (more && last !== undefined && !isHighestKey)
    lastPages.set(core.events, { query, lastKey: Uint8Array.from(last.key) });
  else lastPages.delete(core.events);
}

function goesOnWrongly({ query: before, lastKey }: Page, { range, order, limit }: Range): boolean {
  const isSameLoop =
    limit === before.limit &&
    order?.target === before.order?.target &&
    order?.descending === before.order?.descending;
  if (!isSameLoop || isSingleKey(range)) return false;
  const isAtLastKey = (key: Uint8Array | null): boolean =>
    key !== null && (equalBytes(key, lastKey) || equalBytes(key, keyAfter(lastKey)));
  return isAtLastKey(range.from) || (order?.target !== 'key' && isAtLastKey(range.to));
}
