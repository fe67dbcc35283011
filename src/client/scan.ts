import { KvError, keyAfter, type Range, type RangeResult } from '../api/index.ts';
import type { OptionNames } from '../io/index.ts';
import type { Core } from './core.ts';
import { CLERK_LIMITS } from './limits.ts';
import { rejectUnknownOptions } from './option-names.ts';
import { CALL_NAMES, type CallOptions } from './options.ts';
import { type RangeOptions, rangeOf, type Span } from './request.ts';
import { type Entry, entryOf, expectType } from './result.ts';
import { type As, type Format, formatOf, type ValueAs } from './text.ts';

/** Options of `clerk.scan`. `timeoutMs` applies to each page. */
export interface ScanOptions<A extends ValueAs>
  extends CallOptions,
    Format<A>,
    Pick<RangeOptions, 'limit' | 'revision' | 'keysOnly' | 'descending'> {}

const SCAN_NAMES: OptionNames<ScanOptions<As>> = {
  ...CALL_NAMES,
  as: true,
  limit: true,
  revision: true,
  keysOnly: true,
  descending: true,
};

/** See `clerk.scan`. */
export async function* scan<A extends ValueAs>(
  core: Core,
  span: Span,
  options: ScanOptions<A>,
): AsyncGenerator<Entry<A>, void, undefined> {
  rejectUnknownOptions('scan', options, SCAN_NAMES);
  const as = formatOf(core, options);
  for await (const { kvs } of pagesOf(core, 'scan', rangeOf(span, options), options)) {
    for (const kv of kvs) yield entryOf(kv, as);
  }
}

/**
 * Reads a range in pages, all at one revision, which each page names. Yields at least one page.
 * @throws KvError as a read; COMPACTED or CLUSTER_REPLACED if that revision is lost meanwhile.
 */
export async function* pagesOf(
  core: Pick<Core, 'ask' | 'replacement'>,
  what: string,
  whole: Range,
  options: CallOptions,
): AsyncGenerator<Pick<RangeResult, 'revision' | 'kvs'>, void, undefined> {
  let { range, revision } = whole;
  let left = whole.limit ?? Number.MAX_SAFE_INTEGER;
  let keysMax: number = CLERK_LIMITS.pageKeysMax;
  let cluster = core.replacement;
  while (left > 0) {
    const limit = Math.min(left, keysMax);
    const page = await pageOf(core, what, { ...whole, range, revision, limit }, options);
    if (page === null) {
      keysMax = Math.ceil(limit / 4);
      continue;
    }
    if (revision !== null && core.replacement !== cluster) throw core.replacement;
    cluster = core.replacement;
    revision ??= page.revision;
    yield { revision, kvs: page.kvs };
    const last = page.kvs.at(-1);
    if (last === undefined || !page.more) return;
    left -= page.kvs.length;
    range =
      whole.order?.descending === true
        ? { from: range.from, to: last.key }
        : { from: keyAfter(last.key), to: range.to };
  }
}

/** Null if the caller must ask for fewer keys. The first release does not shorten large pages. */
export async function pageOf(
  core: Pick<Core, 'ask'>,
  what: string,
  query: Range,
  options: CallOptions,
): Promise<RangeResult | null> {
  try {
    const answer = await core.ask(what, { serializable: false, page: true, query }, options);
    return expectType(answer, 'range', { what, repeatedSeq: null });
  } catch (error) {
    if (error instanceof KvError && error.code === 'TOO_LARGE' && query.limit !== 1) return null;
    throw error;
  }
}
