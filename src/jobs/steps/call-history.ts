import { type StoredAttempts, type StoredCall, startOf } from '../format/index.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** The calls of this run, and those that earlier runs have made without the guard of races. */
export class CallHistory {
  /** True if the guard sees the races of this run. */
  isObserved = false;
  readonly #store: CheckpointStore;
  /** The keys of this run's calls, with their `seenPosition`. */
  readonly #called = new Map<string, number>();
  /** The rows of this run's calls that lack their outcome, by the key of that outcome. */
  readonly #open = new Map<string, readonly string[]>();
  /** The rows of unobserved calls that this run has not made yet. */
  readonly #unobserved = new Map<string, StoredCall>();
  /** The times from a step's failure to its `retry`. The handler may not take that branch again. */
  readonly #undone: { fromMs: number; toMs: number }[] = [];

  constructor(store: CheckpointStore) {
    this.#store = store;
  }

  /** True if the handler waits for a call that an earlier run has made too. */
  get awaitsStoredCall(): boolean {
    return [...this.#open.values()].flat().some((key) => this.#store.rows.has(key));
  }

  /** The calls that lack their outcome in this run, by the key of that outcome. */
  get openCalls(): Iterable<string> {
    return this.#open.keys();
  }

  hasCalled(key: string): boolean {
    return this.#called.has(key);
  }

  /** The highest position that the handler had got when it made this call. */
  seenPositionOf(key: string): number | undefined {
    return this.#called.get(key);
  }

  /** Call it for each stored row, in the order of the keys. */
  noteRow(key: string, row: StoredCall): void {
    const attempts: StoredAttempts = row;
    const { reopenedMs: toMs, errors = [], failedMs = errors[0]?.atMs ?? row.atMs } = attempts;
    if (toMs !== undefined) this.#undone.push({ fromMs: failedMs, toMs });
    const isExempt = (row.isObserved ?? row.isOptional ?? attempts.outer ?? toMs) !== undefined;
    if (!isExempt && !this.#called.has(key)) this.#unobserved.set(key, row);
    // A step's outcome stands for its attempts, whose row comes first.
    if (key.startsWith(this.#store.keyOf('steps', '')))
      this.#unobserved.delete(this.#store.keyOf('retries', this.#store.nameOf(key)));
  }

  /** Takes the keys of all rows that a call can have, that of its outcome first. */
  noteCall(keys: readonly [string, ...string[]]): void {
    this.#open.set(keys[0], keys);
    for (const key of keys) {
      this.#called.set(key, this.#store.order.deliveredPosition);
      this.#unobserved.delete(key);
    }
  }

  noteDelivery(key: string): void {
    this.#open.delete(key);
  }

  /** The handler has passed these calls outside of any race, so they are gone. */
  forgetBefore(position: number): void {
    for (const [key, row] of this.#unobserved)
      if (Number(row.position) < position) this.#unobserved.delete(key);
  }

  /** True for the time of work such as a refund, which a `retry` has made needless. */
  isUndone(atMs: number): boolean {
    return this.#undone.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs);
  }

  /** The name of an unobserved call from before this position, which this run has not made. */
  unobservedBefore(position: number): string | null {
    for (const [key, row] of this.#unobserved) {
      // Releases up to 0.5.0 have stored only the call's own place.
      const { seenPosition = (row.position ?? Number.MAX_SAFE_INTEGER) - 1 } = row;
      if (seenPosition < position && !this.isUndone(startOf(row))) return this.#store.nameOf(key);
    }
    return null;
  }

  /** The row of a call as it is stored. A call keeps the context of its first run. */
  withContext<Row extends StoredCall>(key: string, row: Row): Row {
    if (row.isOptional || row.seenPosition !== undefined) return row;
    const isObserved = (this.isObserved && !this.#store.decisions.isFull) || undefined;
    return { ...row, seenPosition: this.#called.get(key), isObserved };
  }
}
