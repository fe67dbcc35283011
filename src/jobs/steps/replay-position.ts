import { endOf, type StoredAttempts, type StoredCall, startOf } from '../format/index.ts';
import { TOGETHER_MS } from '../records/timeline.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** Compares one call of a handler with the job's earlier runs, which may have got further. */
export class ReplayPosition {
  /** True if earlier runs have stored a call that this run is expected to make again. */
  hasReplay = false;
  readonly #store: CheckpointStore;
  /** The stored calls that this run has not made yet, by the keys of their rows. */
  readonly #uncalled = new Map<string, StoredCall>();
  /** The keys of the expected outcomes that the handler has not got, and of uncalled open calls. */
  readonly #expected = new Set<string>();
  #isLastOutcomeNew = false;

  constructor(store: CheckpointStore) {
    this.#store = store;
  }

  /**
   * True while the handler runs code that an earlier run has passed. A removed step stays expected
   * for ever, so the code after a new outcome never counts.
   */
  get isRepeating(): boolean {
    return this.#expected.size > 0 && !this.#isLastOutcomeNew;
  }

  /** Call it for each stored row. */
  noteRow(key: string, row: StoredCall, isOutcome: boolean): void {
    const { outer }: StoredAttempts = row;
    // An open call inside a step may have ended with that step, and then tells nothing.
    if (outer !== undefined || (row.isOptional && !isOutcome)) return;
    const isCalled = this.#store.history.hasCalled(key);
    if (!isCalled) this.#uncalled.set(key, row);
    if (row.isOptional) return;
    this.hasReplay = true;
    if (isOutcome || !isCalled) this.#expected.add(key);
  }

  /** Takes the keys of all rows that a call can have. */
  noteCall(keys: readonly string[]): void {
    for (const key of keys) {
      const row = this.#uncalled.get(key);
      this.#uncalled.delete(key);
      if (row !== undefined && row.position === undefined) this.#expected.delete(key);
    }
  }

  /** Call it just before the handler gets this outcome. */
  noteDelivery(key: string, isNew: boolean): void {
    this.#expected.delete(key);
    this.#isLastOutcomeNew = isNew;
  }

  /** True if this run has not made a stored call that began at this position or later. */
  lacksCallAfter(position: number): boolean {
    const isLater = (row: StoredCall): boolean => Number(row.seenPosition) >= position;
    return this.#uncalled.values().some(isLater);
  }

  /** True if an earlier run has begun a call after this outcome, and this run has not yet. */
  wasActedOn(key: string): boolean {
    const outcome = this.#store.get(key);
    if (outcome === null) return false;
    const { deliveredPosition } = this.#store.order;
    const fromMs = endOf(outcome) - TOGETHER_MS;
    return [...this.#uncalled.values()].some(
      (row) => startOf(row) >= fromMs && (row.position ?? Infinity) > deliveredPosition,
    );
  }
}
