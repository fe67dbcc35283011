import { warnOnce } from '../../io/index.ts';
import type { StoredCall, StoredOutcome, StoredRace } from '../format/index.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

interface CheckpointFailure {
  readonly name: string;
  readonly error: unknown;
  /** Null for a failure that an earlier run has stored. */
  readonly row: StoredOutcome | null;
}

/** The failures that one call of a handler has seen. New work counts as acting on them. */
export class SeenFailures {
  readonly #what: string;
  readonly #store: CheckpointStore;
  readonly #ofCheckpoints: CheckpointFailure[] = [];
  /** The rows that record the handler's reaction, by key. */
  readonly #unwritten = new Map<string, StoredCall | StoredRace>();
  #written: Promise<unknown> = Promise.resolve();

  constructor(what: string, store: CheckpointStore) {
    this.#what = what;
    this.#store = store;
  }

  noteStep(name: string): void {
    const key = this.#store.keyOf('retries', name);
    const row = this.#store.row('retries', name);
    if (row !== null && row.isHandled !== true)
      this.#unwritten.set(key, { ...row, isHandled: true });
  }

  noteCheckpoint(failure: CheckpointFailure): void {
    this.#ofCheckpoints.push(failure);
    if (failure.row !== null)
      this.#unwritten.set(this.#store.keyOf('steps', failure.name), failure.row);
  }

  /** The row is stored only if the handler begins new work. */
  noteRow(key: string, row: StoredRace): void {
    this.#unwritten.set(key, row);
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

  /** A checkpoint runs again if the handler throws its error after all. A step never does. */
  async reopenCheckpoints(thrown: unknown, isFailure: boolean): Promise<void> {
    const { cause, errors } = Object(thrown);
    for (const { name, error, row } of this.#ofCheckpoints) {
      const key = this.#store.keyOf('steps', name);
      if (this.#unwritten.has(key)) continue;
      if ([thrown, cause, errors].flat().includes(error)) {
        await this.#store.write([{ delete: key }]);
        this.#warn(name, 'runs again, although later checkpoints have followed its failure');
      } else if (row === null && isFailure)
        this.#warn(name, 'has a stored failure and never runs again, so its job may never succeed');
    }
  }

  #warn(name: string, said: string): void {
    const what = `${this.#what}: checkpoint ${JSON.stringify(name)}`;
    warnOnce('QUORATE_CHECKPOINT', `${what} ${said}; use step, which retries before it throws`);
  }
}
