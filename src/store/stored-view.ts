import { EMPTY_BYTES } from '../lib/index.ts';
import { corruptState, StoreError, storeError } from './error.ts';
import { groupOf, groupStart, type Packing, rowInBlock, type Stored, unpacked } from './packing.ts';
import type { RawImage, RawView } from './raw-store.ts';
import { checkedValue, rawKey, rawSpan, uncheckedValue } from './row.ts';
import type {
  EngineImage,
  EngineView,
  KeySpan,
  PageTree,
  RangeSpan,
  Row,
  StoreEntry,
} from './types.ts';

/* Reads one state of an engine: finds its tables, unpacks blocks and verifies checksums. */

/** How a table is stored. */
export interface Table {
  readonly number: number;
  /** Null: row by row. */
  readonly packing: Packing | null;
}

/** A view with its file. Closing the view releases the file. */
export class StoredImage implements EngineImage {
  readonly path: string;
  readonly view: StoredView;
  readonly bytes: number;
  readonly tree: PageTree;
  readonly #raw: RawImage;

  constructor(raw: RawImage, view: StoredView, path: string) {
    this.path = path;
    this.view = view;
    this.bytes = raw.bytes;
    this.tree = raw.tree;
    this.#raw = raw;
  }

  /** The bytes are valid only if the transaction is still open after the read. */
  async read(offset: number, into: Uint8Array): Promise<void> {
    this.view.expectOpen();
    await this.#raw.read(offset, into);
    this.view.expectOpen();
  }

  close(): void {
    this.view.close();
  }
}

/** Shared by an engine with its views and iterations. */
export interface Life {
  /** True once the file is closed and must not be accessed. */
  isOver: boolean;
  onDamage: (error: StoreError) => void;
  readonly skipChecksums: boolean;
}

/** The engine's data that a view needs. */
interface ViewContext {
  readonly path: string;
  readonly tables: ReadonlyMap<string, Table>;
  readonly life: Life;
  readonly onClose: () => void;
}

export class StoredView implements EngineView {
  readonly #raw: RawView;
  readonly #path: string;
  readonly #tables: ReadonlyMap<string, Table>;
  readonly #life: ViewContext['life'];
  readonly #onClose: () => void;
  #isClosed = false;

  constructor(raw: RawView, { path, tables, life, onClose }: ViewContext) {
    this.#raw = raw;
    this.#path = path;
    this.#tables = tables;
    this.#life = life;
    this.#onClose = onClose;
  }

  get(table: string, key: Uint8Array): Uint8Array | null {
    this.expectOpen();
    const known = this.#tables.get(table);
    if (known === undefined) return null;
    const { number, packing } = known;
    if (packing === null) return this.rawGet(number, key);
    if (key.length <= packing.prefixBytes) return null;
    const block = this.rawGet(number, groupOf(packing, key));
    const row = block === null ? null : rowInBlock(packing, block, key);
    return row ?? this.rawGet(number, key);
  }

  range(table: string, span: RangeSpan): Iterable<StoreEntry> {
    this.expectOpen();
    const known = this.#tables.get(table);
    if (known === undefined) return [];
    const { number, packing } = known;
    if (packing === null) return this.rawRange(rawSpan(number, span));
    const from = groupStart(packing, span.from);
    if (span.reverse !== true && span.from.length > packing.prefixBytes) {
      return unpacked(packing, this.#blockAndRows(number, from, span), span);
    }
    return unpacked(packing, this.rawRange(rawSpan(number, { ...span, from })), span);
  }

  /** Skips the unpacked rows between a block and the span. Large transactions leave many there. */
  *#blockAndRows(table: number, group: Uint8Array, span: KeySpan): Generator<StoreEntry> {
    const block = this.rawGet(table, group);
    if (block !== null) yield { key: group, value: block };
    yield* this.rawRange(rawSpan(table, span));
  }

  /** A packed table is counted row by row. */
  count(table: string, span: KeySpan): number {
    this.expectOpen();
    const known = this.#tables.get(table);
    if (known === undefined) return 0;
    if (known.packing !== null) return [...this.range(table, span)].length;
    return this.#guard(() => this.#raw.count(rawSpan(known.number, span)));
  }

  /** The stored blocks and rows of a packed table. */
  stored(table: number): Stored {
    return {
      get: (key) => this.rawGet(table, key),
      last: () => {
        const everything = { from: EMPTY_BYTES, to: null, reverse: true };
        for (const { key } of this.rawRange(rawSpan(table, everything))) return key;
        return null;
      },
    };
  }

  *rows(behind?: Pick<Row, 'table' | 'key'>): Generator<Row, void, undefined> {
    this.expectOpen();
    for (const table of [...this.#tables.keys()].sort()) {
      if (behind !== undefined && table < behind.table) continue;
      const from = table === behind?.table ? successorOf(behind.key) : EMPTY_BYTES;
      for (const { key, value } of this.range(table, { from, to: null })) {
        yield { table, key, value };
      }
    }
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#raw.release();
    this.#onClose();
  }

  rawGet(table: number, key: Uint8Array): Uint8Array | null {
    this.expectOpen();
    const raw = rawKey(table, key);
    const stored = this.#guard(() => this.#raw.get(raw));
    return stored === null ? null : this.#checked(raw, stored);
  }

  *rawRange(span: Parameters<RawView['range']>[0]): Generator<StoreEntry, void, undefined> {
    this.expectOpen();
    const entries = this.#raw.range(span)[Symbol.iterator]();
    try {
      while (true) {
        const next = this.#guard(() => entries.next());
        if (next.done === true) return;
        const { key, value } = next.value;
        yield { key: key.subarray(1), value: this.#checked(key, value) };
        if (this.#life.isOver) throw this.#closedError();
      }
    } finally {
      entries.return?.();
    }
  }

  #checked(key: Uint8Array, stored: Uint8Array): Uint8Array {
    const { skipChecksums } = this.#life;
    const value = skipChecksums ? uncheckedValue(stored) : checkedValue(key, stored);
    if (value !== null) return value;
    const name = [...this.#tables].find(([, { number }]) => number === key[0])?.[0] ?? 'catalog';
    const row = Buffer.from(key.subarray(1, 33)).toString('hex');
    throw this.#reported(corruptState(`checksum of the row ${row} in table ${name}`, this.#path));
  }

  #reported(error: StoreError): StoreError {
    if (error.code === 'CORRUPT') this.#life.onDamage(error);
    return error;
  }

  /** @throws StoreError `CLOSED`. */
  expectOpen(): void {
    if (this.#isClosed) throw this.#closedError();
  }

  #closedError(): StoreError {
    const message = `${this.#path}: this view was closed. Open another`;
    return new StoreError('CLOSED', message, { file: this.#path });
  }

  /** Converts errors of the raw store to `StoreError`. */
  #guard<T>(read: () => T): T {
    try {
      return read();
    } catch (cause) {
      throw this.#reported(storeError(cause, this.#path));
    }
  }
}

/** The smallest key after this one. */
function successorOf(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
