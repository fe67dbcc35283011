import type { StoredCall, StoredDecision, StoredRace } from '../format/index.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** The failures and the winners that one call of a handler has seen. New work counts as acting on them. */
export class SeenFailures {
  readonly #store: CheckpointStore;
  /** The rows that record the handler's reaction, by key. */
  readonly #unwritten = new Map<string, StoredCall | StoredRace>();
  #written: Promise<unknown> = Promise.resolve();

  constructor(store: CheckpointStore) {
    this.#store = store;
  }

  noteStep(name: string): void {
    const key = this.#store.keyOf('retries', name);
    const row = this.#store.row('retries', name);
    if (row !== null && row.isHandled !== true)
      this.#unwritten.set(key, { ...row, isHandled: true });
  }

  /** The row is stored only if the handler begins new work. */
  noteRow(key: string, row: StoredRace): void {
    this.#unwritten.set(key, row);
  }

  /** Stores the row now. New work waits for it. */
  writeRow(key: string, row: StoredDecision): Promise<void> {
    const write = this.#store.put({ [key]: row });
    this.#written = Promise.all([this.#written, write]);
    return this.#written.then(() => {});
  }

  /** Resolves when those of the rows are stored that were already on their way. */
  forgetRows(keys: readonly string[]): Promise<unknown> {
    for (const key of keys) this.#unwritten.delete(key);
    return this.#written;
  }

  /** The handler has let these errors through. Later work of other branches is no reaction. */
  forgetSteps(names: readonly string[]): void {
    for (const name of names) this.#unwritten.delete(this.#store.keyOf('retries', name));
  }

  /** Await this before new work begins. */
  markHandled(): Promise<unknown> {
    const writes = Array.from(this.#unwritten, ([key, row]) => this.#store.put({ [key]: row }));
    this.#unwritten.clear();
    if (writes.length > 0) this.#written = Promise.all([this.#written, ...writes]);
    return this.#written;
  }
}
