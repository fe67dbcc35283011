import { compareBytes } from '../lib/index.ts';
import { GAPS_MAX } from './limits.ts';

/** No row has a key with `from` ≤ key < `to`. */
interface Gap {
  readonly table: string;
  readonly from: Uint8Array;
  to: Uint8Array;
}

/**
 * Spans that are known to be empty. A removed row stays in memory until the next flush. Without
 * this cache, each read of a queue's first key would walk over all keys that were taken before it.
 */
export class Gaps {
  #gaps: Gap[] = [];

  /** The key at which a search for the first row from `from` on may start. */
  skip(table: string, from: Uint8Array): Uint8Array {
    return this.#gaps.findLast((gap) => contains(gap, table, from))?.to ?? from;
  }

  /** Remembers an empty span; forgets the oldest one if there are too many. */
  add(table: string, from: Uint8Array, to: Uint8Array): void {
    const others = this.#gaps.filter((gap) => !contains(gap, table, from));
    const gap = { table, from: new Uint8Array(from), to: new Uint8Array(to) };
    this.#gaps = [...others, gap].slice(-GAPS_MAX);
  }

  /** Call after a put. Shortens each gap that contains the key, so that it ends there. */
  fill(table: string, key: Uint8Array): void {
    for (const gap of this.#gaps) {
      if (contains(gap, table, key)) gap.to = new Uint8Array(key);
    }
  }

  clear(): void {
    this.#gaps = [];
  }
}

function contains(gap: Gap, table: string, key: Uint8Array): boolean {
  return gap.table === table && compareBytes(key, gap.from) >= 0 && compareBytes(key, gap.to) < 0;
}
