import { storedBytesOf } from '../../api/index.ts';
import type { ChangeStart, StateView } from '../../kv/index.ts';

/** Bounds of one step. */
const STEP = { rows: 256, bytes: 1024 * 1024 } as const;

/** The size of a key's version, or of its deletion. */
export function weightOf({ key, after, rest }: ChangeStart): number {
  return storedBytesOf(key, (after?.value.length ?? 0) + (rest?.bytes ?? 0));
}

/**
 * Reads the history once, and then follows it, to tell live data from old versions. It weighs rows,
 * not pages, so only the proportions of its sums are meaningful.
 */
export class HistoryGauge {
  readonly #markBytes: number;
  /** The next change to read. */
  #next = { revision: 0, sub: 0 };
  #liveBytes = 0;
  #deadBytes = 0;
  /** `#deadBytes` at the end of some revisions, ascending. */
  #marks: { readonly revision: number; readonly bytes: number }[] = [];

  /** `markBytes` bounds the error of `deadBytesAfter`. */
  constructor(markBytes: number) {
    this.#markBytes = markBytes;
  }

  /** All changes up to this revision are counted. A compaction beyond it spoils the sums. */
  get revision(): number {
    return this.#next.revision - 1;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** Old versions and deletions that a compaction to `revision` leaves. */
  deadBytesAfter(revision: number): number {
    if (revision >= this.revision) return 0;
    return (
      this.#deadBytes - (this.#marks.findLast((mark) => mark.revision <= revision)?.bytes ?? 0)
    );
  }

  /** Frees the marks that only earlier revisions need. */
  forgetBefore(revision: number): void {
    const at = this.#marks.findLastIndex((mark) => mark.revision <= revision);
    if (at > 0) this.#marks = this.#marks.slice(at);
  }

  /** Counts the next changes. */
  step(rows: StateView): void {
    const seen = [];
    let [bytes, isAll] = [0, true];
    for (const { id, change, rest } of rows.history(this.#next, { isSkimmed: true })) {
      isAll = seen.length < STEP.rows && bytes < STEP.bytes;
      if (!isAll) break;
      const weight = weightOf({ ...change, rest });
      seen.push({ id, weight, before: change.before, isDeletion: change.after === null });
      bytes += weight;
    }
    for (const { id, weight, before, isDeletion } of seen) {
      if (id.revision > this.#next.revision) this.#finish(id.revision - 1);
      const old = before.type === 'absent' ? null : rows.startOf(before.by);
      const replaced = old === null || old.after === null ? 0 : weightOf(old);
      this.#liveBytes += (isDeletion ? 0 : weight) - replaced;
      // Only the last change of a key has a row in an index.
      if (old !== null) this.#deadBytes += replaced - storedBytesOf(old.key, 0) / 2;
      if (isDeletion) this.#deadBytes += weight;
      this.#next = { revision: id.revision, sub: id.sub + 1 };
      bytes += replaced;
      if (bytes >= 2 * STEP.bytes) return;
    }
    if (isAll) this.#finish(rows.span.revision);
  }

  #finish(revision: number): void {
    this.#next = { revision: revision + 1, sub: 0 };
    const bytes = this.#deadBytes;
    if (Math.abs(bytes - (this.#marks.at(-1)?.bytes ?? 0)) < this.#markBytes) return;
    this.#marks.push({ revision, bytes });
  }
}
