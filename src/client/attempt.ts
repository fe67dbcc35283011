import {
  API_LIMITS,
  type Compare,
  isInside,
  isSingleKey,
  type KeyRange,
  type KeyValue,
  keyAfter,
  type Put,
  type Range,
  singleKey,
  type Txn,
  type TxnOperation,
} from '../api/index.ts';
import { bytesKey, compareBytes } from '../lib/index.ts';
import type { CallOptions, Core } from './core.ts';
import { pagesOf } from './scan.ts';

/** A stored key, or one that this attempt has put. */
export type Row = Pick<KeyValue, 'key' | 'value' | 'lease'>;

/**
 * One try of an optimistic transaction. It reads at one revision and keeps its writes in memory.
 * Its commit holds only if nothing that it read has changed since.
 */
export class Attempt {
  readonly #core: Core;
  readonly #what: string;
  readonly #options: CallOptions;
  /** The first read chooses the revision; the others wait for it. */
  #firstRead: Promise<unknown> | null = null;
  #revision: number | null = null;
  #failure: { readonly error: unknown } | null = null;
  readonly #conditions: Compare[] = [];
  readonly #keysRead = new Set<string>();
  readonly #puts = new Map<string, Put>();
  readonly #deleted: KeyRange[] = [];

  constructor(core: Core, what: string, options: CallOptions) {
    this.#core = core;
    this.#what = what;
    this.#options = options;
  }

  /** The revision of all reads; null before the first. */
  get revision(): number | null {
    return this.#revision;
  }

  /** The first failed read. The attempt must not commit then, even if the caller caught it. */
  get failure(): { readonly error: unknown } | null {
    return this.#failure;
  }

  /** The rows of a range, with the writes that this attempt made before the call. */
  async read(range: Range): Promise<Row[]> {
    const own = [...this.#puts.values()].filter(({ key }) => isInside(key, range.range));
    const hidden = [...this.#deleted, ...own.map(({ key }) => singleKey(key))];
    try {
      if (this.#firstRead !== null) await this.#firstRead;
      const reading = this.#readStored(range, hidden);
      this.#firstRead ??= reading;
      const rows = [...(await reading), ...own].sort((a, b) => compareBytes(a.key, b.key));
      return rows.slice(0, range.limit ?? rows.length);
    } catch (error) {
      this.#failure ??= { error };
      throw error;
    }
  }

  put(put: Put): void {
    this.#puts.set(bytesKey(put.key), put);
  }

  delete(range: KeyRange): void {
    for (const [name, { key }] of this.#puts) if (isInside(key, range)) this.#puts.delete(name);
    this.#deleted.push(range);
  }

  /** Number of puts and deletes so far. */
  get writes(): number {
    return this.#puts.size + this.#deleted.length;
  }

  /** The command that commits this attempt. */
  toTxn(): Txn {
    const puts = [...this.#puts.values()].sort((a, b) => compareBytes(a.key, b.key));
    const deletes = this.#deleted
      .flatMap((range) => without(range, puts))
      .map((range): TxnOperation => ({ type: 'delete', range, prevKv: false }));
    const compares = this.#revision === null ? [] : fitted(this.#conditions, this.#revision);
    return { type: 'txn', compares, success: [...deletes, ...puts], failure: [] };
  }

  async #readStored(asked: Range, hidden: readonly KeyRange[]): Promise<KeyValue[]> {
    const whole = {
      ...asked,
      revision: this.#revision,
      limit: hidden.length > 0 ? null : asked.limit,
    };
    const found: KeyValue[] = [];
    let modRevision = 0;
    for await (const page of pagesOf(this.#core, this.#what, whole, this.#options)) {
      this.#revision = page.revision;
      modRevision = page.kvs[0]?.modRevision ?? 0;
      for (const kv of page.kvs) if (!hidden.some((each) => isInside(kv.key, each))) found.push(kv);
      if (asked.limit !== null && found.length >= asked.limit) break;
    }
    if (isSingleKey(asked.range)) this.#noteKey(asked.range, modRevision);
    else if (this.#revision !== null) {
      // Keys after the last one returned do not matter to the caller.
      const last = asked.limit === null ? undefined : found[asked.limit - 1];
      const to = last === undefined ? asked.range.to : keyAfter(last.key);
      this.#conditions.push(unchanged({ from: asked.range.from, to }, this.#revision));
    }
    return found;
  }

  #noteKey(range: KeyRange, value: number): void {
    if (this.#keysRead.has(bytesKey(range.from))) return;
    this.#keysRead.add(bytesKey(range.from));
    this.#conditions.push({ range, relation: 'equal', operand: { target: 'modRevision', value } });
  }
}

function unchanged(range: KeyRange, value: number): Compare {
  return { range, relation: 'equal', operand: { target: 'unchangedSince', value } };
}

/** A range with the put keys cut out, because a command may write each key only once. */
function without(range: KeyRange, sortedPuts: readonly Put[]): KeyRange[] {
  const parts: KeyRange[] = [];
  let { from } = range;
  for (const { key } of sortedPuts.filter((put) => isInside(put.key, range))) {
    parts.push({ from, to: key });
    from = keyAfter(key);
  }
  parts.push({ from, to: range.to });
  const isNoKey = (part: KeyRange): boolean => part.from.length === 0 && isSingleKey(part);
  return parts.filter((part) => isInside(part.from, part) && !isNoKey(part));
}

/**
 * Joins neighbouring conditions until they fit into one command. A joined condition also covers the
 * keys in between, so those with the longest common prefix are joined.
 */
function fitted(conditions: readonly Compare[], revision: number): readonly Compare[] {
  const { txnOperationsMax } = API_LIMITS;
  if (conditions.length <= txnOperationsMax) return conditions;
  const ranges = conditions.map(({ range }) => range).sort((a, b) => compareBytes(a.from, b.from));
  const shared = ranges.map(({ from }, at) => {
    const before = ranges[at - 1]?.from;
    const differsAt = from.findIndex((byte, index) => byte !== before?.[index]);
    return { at, bytes: differsAt < 0 ? from.length : differsAt };
  });
  const cuts = shared.sort((a, b) => a.bytes - b.bytes).slice(0, txnOperationsMax);
  const starts = new Set(cuts.map(({ at }) => at));
  const joined: KeyRange[] = [];
  for (const [at, range] of ranges.entries()) {
    const open = starts.has(at) ? undefined : joined.pop();
    joined.push(open === undefined ? range : { from: open.from, to: later(open.to, range.to) });
  }
  return joined.map((range) => unchanged(range, revision));
}

function later(a: Uint8Array | null, b: Uint8Array | null): Uint8Array | null {
  if (a === null || b === null) return null;
  return compareBytes(a, b) > 0 ? a : b;
}
