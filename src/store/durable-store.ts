import { assert, compareBytes } from '../lib/index.ts';
import { Gaps, RemovedRun } from './gaps.ts';
import { Layer, type LayerEntry } from './layer.ts';
import { FLUSHED_BYTES_MAX, KEY_BYTES_MAX } from './limits.ts';
import { assertFits } from './row.ts';
import type {
  CommitOptions,
  Done,
  DurableStore,
  Engine,
  EngineImage,
  EngineUsage,
  EngineView,
  KeySpan,
  RangeSpan,
  StoreEntry,
} from './types.ts';

/** The end of a gap that has no row after it. Readers walk over the rare keys above it. */
const HIGH_KEY = new Uint8Array(16).fill(255);

/** Creates a `DurableStore`. It must be the engine's only writer. */
export function durableStore(engine: Engine): DurableStore {
  return new OverlaidEngine(engine);
}

/**
 * ```text
 * put, remove ──▶ active      changes since the last flush began
 *                 flushing    changes being committed to the engine; null between flushes
 *                 engine      the state after the last finished flush
 * ```
 * A read looks in `active`, then `flushing`, then the engine. A flush turns `active` into
 * `flushing`, and drops it once committed. The commit becomes visible in the call that reports it,
 * so reads never see an intermediate state.
 */
class OverlaidEngine implements DurableStore {
  readonly #engine: Engine;
  #active = new Layer();
  #flushing: Layer | null = null;
  /** Small tables of the last flush. The engine has the same rows, but reads them more slowly. */
  #flushed: Layer | null = null;
  /** Change count per table, so that an iteration can detect changes. */
  readonly #changes = new Map<string, { count: number }>();
  readonly #gaps = new Gaps(
    (table, gap) => this.#active.count(table, gap) + (this.#flushing?.count(table, gap) ?? 0),
  );
  #isClosed = false;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  get unflushedBytes(): number {
    return this.#active.bytes + (this.#flushing?.bytes ?? 0);
  }

  get(table: string, key: Uint8Array): Uint8Array | null {
    assert(!this.#isClosed, 'store is closed');
    const unflushed = this.#active.get(table, key);
    return unflushed === undefined ? this.#getBelow(table, key) : unflushed;
  }

  put(table: string, key: Uint8Array, value: Uint8Array, isNew = false): void {
    assertFits(key, value);
    this.#willChange(table);
    this.#gaps.fill(table, key);
    this.#active.put(table, key, value, isNew);
  }

  remove(table: string, key: Uint8Array): void {
    if (key.length > KEY_BYTES_MAX) return;
    this.#willChange(table);
    this.#active.remove(table, key);
  }

  *range(table: string, asked: RangeSpan): Generator<StoreEntry, void, undefined> {
    assert(!this.#isClosed, 'store is closed');
    const changes = this.#changes.get(table)?.count;
    const run = new RemovedRun(this.#gaps, table, asked);
    let rest: RangeSpan | null = this.#afterGap(table, asked);
    while (rest !== null) {
      const entries = this.#entries(table, rest);
      rest = null;
      for (const { key, value } of entries) {
        if (value === null) {
          rest = run.pass(key);
          if (rest === null) continue;
          break;
        }
        run.endAt(key);
        yield { key, value };
        assert(this.#changes.get(table)?.count === changes, 'table changed while iterating', {
          table,
        });
      }
    }
    run.endAt(asked.to ?? HIGH_KEY);
  }

  count(table: string, asked: KeySpan): number {
    assert(!this.#isClosed, 'store is closed');
    const span = this.#afterGap(table, asked);
    let count = this.#engine.count(table, span);
    const isInEngine = (key: Uint8Array): boolean => this.#engine.get(table, key) !== null;
    if (this.#flushing !== null) count += this.#flushing.countOnTop(table, span, isInEngine);
    const isBelow = (key: Uint8Array): boolean => this.#getBelow(table, key) !== null;
    return count + this.#active.countOnTop(table, span, isBelow);
  }

  flush(done: Done, options?: CommitOptions): void {
    assert(!this.#isClosed, 'store is closed');
    assert(this.#flushing === null, 'a flush is under way');
    const flushing = this.#active;
    const committed: Done = (error) => {
      this.#flushing = null;
      this.#gaps.clear();
      if (error === null && !this.#isClosed) this.#keepForReads(flushing);
      if (error !== null && !this.#isClosed) this.#takeBack(flushing);
      done(error);
    };
    this.#engine.commit(flushing.changes(), committed, options);
    this.#flushing = flushing;
    this.#active = new Layer();
  }

  view(): EngineView {
    return this.#engine.view();
  }

  image(): EngineImage | null {
    return this.#engine.image();
  }

  usage(): EngineUsage {
    return this.#engine.usage();
  }

  freeBytes(): Promise<number | null> {
    return this.#engine.freeBytes();
  }

  close(): void {
    this.#isClosed = true;
    this.#flushed = null;
    this.#active = new Layer();
  }

  /** The rows of all layers, including removed ones. */
  #entries(table: string, span: RangeSpan): Iterable<LayerEntry> {
    const whole = span.inPieces === true ? { ...span, inPieces: false } : span;
    let entries: Iterable<LayerEntry> = this.#engine.range(table, whole);
    for (const layer of [this.#flushing, this.#active]) {
      if (layer === null || layer.count(table, span) === 0) continue;
      entries = merged(layer.range(table, span), entries, span.reverse === true);
    }
    return entries;
  }

  #afterGap(table: string, span: RangeSpan): RangeSpan {
    const from = this.#gaps.skip(table, span.from);
    return from === span.from ? span : { ...span, from };
  }

  #getBelow(table: string, key: Uint8Array): Uint8Array | null {
    const unflushed = this.#flushing?.get(table, key);
    if (unflushed !== undefined) return unflushed;
    const flushed = this.#flushed?.get(table, key);
    return flushed === undefined ? this.#engine.get(table, key) : flushed;
  }

  /** Only a heavy load, which makes large flushes, is worth the memory. */
  #keepForReads(flushed: Layer): void {
    this.#flushed = flushed.bytes > FLUSHED_BYTES_MAX ? flushed : null;
    this.#flushed?.shrinkTo(FLUSHED_BYTES_MAX);
  }

  /** After a failed flush, puts its changes back beneath the newer ones. */
  #takeBack(flushing: Layer): void {
    for (const { table, key, value } of this.#active.changes()) {
      if (value === null) flushing.remove(table, key);
      else flushing.put(table, key, value);
    }
    this.#active = flushing;
    for (const table of this.#changes.keys()) this.#willChange(table);
  }

  #willChange(table: string): void {
    assert(!this.#isClosed, 'store is closed');
    const changes = this.#changes.get(table);
    if (changes === undefined) this.#changes.set(table, { count: 1 });
    else changes.count++;
  }
}

/** Merges two sorted sequences. The upper entry wins if both have a key. */
function* merged(
  upper: Iterable<LayerEntry>,
  lower: Iterable<LayerEntry>,
  reverse: boolean,
): Generator<LayerEntry, void, undefined> {
  const uppers = upper[Symbol.iterator]();
  const lowers = lower[Symbol.iterator]();
  try {
    let above = uppers.next();
    let below = lowers.next();
    while (above.done !== true || below.done !== true) {
      const order = nextIs(above, below, reverse);
      if (order <= 0 && above.done !== true) yield above.value;
      else if (below.done !== true) yield below.value;
      if (order <= 0) above = uppers.next();
      if (order >= 0) below = lowers.next();
    }
  } finally {
    uppers.return?.();
    lowers.return?.();
  }
}

/** Negative: the upper one comes first; positive: the lower one; 0: both have this key. */
function nextIs(
  above: IteratorResult<LayerEntry, unknown>,
  below: IteratorResult<LayerEntry, unknown>,
  reverse: boolean,
): number {
  if (above.done === true) return 1;
  if (below.done === true) return -1;
  const order = compareBytes(above.value.key, below.value.key);
  return reverse ? -order : order;
}
