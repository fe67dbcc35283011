import type { KvLimits } from './limits.ts';
import {
  type ChangeId,
  changeIdOf,
  changeKey,
  type KeyState,
  readChange,
  readChangeId,
} from './rows.ts';
import type { Tables } from './tables.ts';

/** A copy of a scanned `history` row. */
interface Seen {
  readonly change: ChangeId;
  readonly key: Uint8Array;
  readonly before: KeyState;
  readonly isDeletion: boolean;
}

/**
 * Removes versions that no read at or after the compact revision C can see.
 *
 * It scans the changes up to C once, in order. Each change makes the key's previous change
 * obsolete. A deletion below C is obsolete too, along with the key's row in `deleted`. So each key
 * that is live at C keeps exactly its last change, and the work per row is constant. Deletions at C
 * stay until the next compaction, because a watch may begin at C.
 *
 * Progress is part of the state, and each batch handles a bounded number of rows. Every member
 * therefore removes the same rows at the same index.
 */
export class Compaction {
  readonly #tables: Tables;
  readonly #limits: KvLimits;
  /** The next change to look at; null when there is nothing to do. */
  #next: ChangeId | null;

  constructor(options: { tables: Tables; limits: KvLimits; next: ChangeId | null }) {
    this.#tables = options.tables;
    this.#limits = options.limits;
    this.#next = options.next;
  }

  get next(): ChangeId | null {
    return this.#next;
  }

  /** Call after the compact revision rose from `previous`. Rescans the deletions at `previous`. */
  start(previous: number): void {
    if (this.#next !== null && this.#next.revision < previous) return;
    this.#next = { revision: previous, sub: 0 };
  }

  /**
   * Call once per batch, with the number of changes that the batch made. It scans a fixed share
   * plus twice that number, so compaction finishes at any write rate.
   */
  advance(compactRevision: number, changes: number): void {
    if (this.#next === null) return;
    const { compactionRowsPerBatch, compactionRowsPerBatchMax } = this.#limits;
    const rows = Math.min(compactionRowsPerBatch + 2 * changes, compactionRowsPerBatchMax);
    const seen = this.#look(this.#next, compactRevision, rows);
    for (const each of seen) this.#removeSuperfluous(each, compactRevision);
    const last = seen.at(-1);
    const isDone = last === undefined || seen.length < rows;
    this.#next = isDone ? null : { revision: last.change.revision, sub: last.change.sub + 1 };
  }

  #look(from: ChangeId, compactRevision: number, rows: number): Seen[] {
    const span = {
      from: changeKey(from),
      to: changeKey({ revision: compactRevision + 1, sub: 0 }),
    };
    const seen: Seen[] = [];
    for (const { key: id, value } of this.#tables.range('history', span)) {
      const { key, before, after } = readChange(value);
      const isDeletion = after === null;
      seen.push({ change: changeIdOf(id), key: key.slice(), before, isDeletion });
      if (seen.length === rows) break;
    }
    return seen;
  }

  #removeSuperfluous(seen: Seen, compactRevision: number): void {
    const { change, key, before, isDeletion } = seen;
    if (before.type === 'live') this.#removeChange(before.by);
    if (!isDeletion || change.revision === compactRevision) return;
    this.#removeChange(change);
    const deletion = this.#tables.get('deleted', key);
    if (deletion === null) return;
    const { revision, sub } = readChangeId(deletion);
    if (revision !== change.revision || sub !== change.sub) return;
    this.#tables.remove('deleted', key, deletion);
  }

  /** The row may be gone, because deletions at an earlier compact revision are scanned twice. */
  #removeChange(id: ChangeId): void {
    const key = changeKey(id);
    const row = this.#tables.get('history', key);
    if (row !== null) this.#tables.remove('history', key, row);
  }
}
