import { endOf, type StoredCall } from '../format/index.ts';
import type { HandlerScheduler } from '../run/handler-scheduler.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** A call whose outcome waits for earlier ones. */
export interface Gap {
  readonly key: string;
  readonly outcome: Undelivered;
  /** The keys of the earlier outcomes for which the handler has not asked. */
  readonly missing: readonly string[];
}

/** An outcome that the handler has not seen in this run. */
interface Undelivered {
  /** Null for an outcome of this run. */
  stored: StoredCall | null;
  position: number;
  /** Null while the outcome is being written, or while the handler has not asked for it. */
  asked: (() => void) | null;
}

/**
 * Gives a handler its outcomes in the same order in each run, so that it takes the same branches.
 * An outcome takes its position before it is written. It waits for all earlier ones.
 */
export class OutcomeOrder {
  /** The highest position that the handler has got. */
  deliveredPosition = 0;
  /** The last outcome that the handler has got. */
  last: { readonly key: string; readonly position: number } | null = null;
  /** Gets the position of each outcome just before the handler does, and null in the next turn. */
  onDelivery = (_position: number | null): void => {};
  /** True during the turn in which the handler gets an outcome. */
  isDelivering = false;
  readonly #store: CheckpointStore;
  readonly #scheduler: HandlerScheduler;
  /** By key, in the order of delivery. */
  readonly #undelivered = new Map<string, Undelivered>();
  /** The outcomes that the handler has got, each with their number up to it. */
  readonly #delivered = new Map<string, number>();
  /** When the stored outcomes that the handler has got came about. */
  readonly #replayedEndsMs: number[] = [];
  #position = 0;
  #replayed = 0;
  /** The handler has asked for these outcomes, but their values are still being read. */
  readonly #reading = new Set<string>();
  /** The tasks during which no outcome is delivered. */
  #holds = 0;
  readonly #onReplayed: (() => void)[] = [];

  constructor(scheduler: HandlerScheduler, store: CheckpointStore) {
    this.#scheduler = scheduler;
    this.#store = store;
  }

  /** True while the handler waits for the outcomes of earlier runs. */
  get isReplaying(): boolean {
    const isAtGap = this.#store.gaps.isWaiting || this.#holds > 0;
    return this.#replayed > 0 || this.#reading.size > 0 || isAtGap;
  }

  /** The number of outcomes that the handler has got. */
  get deliveries(): number {
    return this.#delivered.size;
  }

  /** That number right after this outcome; null before it. */
  deliveriesAt(key: string): number | null {
    return this.#delivered.get(key) ?? null;
  }

  load(rows: { key: string; modRevision: number; stored: StoredCall }[]): void {
    // Positions survive an undo or an import, but releases up to 0.3.0 have stored none.
    const hasPositions = rows.every(({ stored }) => stored.position !== undefined);
    const rank = (row: (typeof rows)[number]): number =>
      hasPositions ? Number(row.stored.position) : row.modRevision;
    for (const { key, stored } of rows.sort((a, b) => rank(a) - rank(b))) {
      const { position = 0 } = stored;
      this.#undelivered.set(key, { stored, position, asked: null });
      this.usePosition(position);
    }
  }

  /** New outcomes get higher positions than this one. */
  usePosition(position: number): void {
    this.#position = Math.max(this.#position, Math.ceil(position));
  }

  /** The result tells the end of the first stored outcome that the handler gets from now on. */
  nextReplayedEnd(): () => number | undefined {
    const at = this.#replayedEndsMs.length;
    return () => this.#replayedEndsMs[at];
  }

  /** Returns the position of a new outcome. Call `deliver` or `release` after its write. */
  reserve(key: string): number {
    this.#undelivered.set(key, { stored: null, position: ++this.#position, asked: null });
    return this.#position;
  }

  /** Later outcomes wait until `deliver` is called for this one. */
  noteReading(key: string): void {
    this.#reading.add(key);
  }

  release(key: string): void {
    if (this.#undelivered.delete(key)) this.deliverSoon();
  }

  /** Resolves when the handler may see the outcome. */
  deliver(key: string): Promise<void> {
    this.#reading.delete(key);
    return new Promise((asked) => {
      const { stored = null, position = 0 } = this.#undelivered.get(key) ?? {};
      if (stored !== null) this.#replayed++;
      this.#undelivered.set(key, { stored, position, asked });
      this.deliverSoon();
    });
  }

  /** Ends all waiting, because the run is over. */
  close(): void {
    this.#store.gaps.close();
    for (const resolve of this.#onReplayed.splice(0)) resolve();
    for (const { asked } of this.#undelivered.values()) asked?.();
    this.#undelivered.clear();
  }

  /** Resolves when the handler has got all stored outcomes that it asks for, or the run is over. */
  async untilReplayed(): Promise<void> {
    if (this.isReplaying && this.#undelivered.size > 0)
      await new Promise<void>((resolve) => this.#onReplayed.push(resolve));
  }

  deliverSoon(): void {
    void this.#scheduler.turn().then(() => this.#deliverNext());
  }

  /** The first outcome that the handler has asked for, unless a write in progress precedes it. */
  #next(): Gap | null {
    const missing: string[] = [];
    for (const [key, outcome] of this.#undelivered) {
      const { stored, asked } = outcome;
      if (asked !== null) return { key, outcome, missing };
      if (stored === null || this.#reading.has(key)) return null;
      const isExpected = stored.position !== undefined && stored.isOptional !== true;
      if (isExpected && !this.#store.gaps.isSkipped(key)) missing.push(key);
    }
    return null;
  }

  #deliverNext(): void {
    this.isDelivering = false;
    this.onDelivery(null);
    if (!this.isReplaying) for (const resolve of this.#onReplayed.splice(0)) resolve();
    const next = this.#holds > 0 ? null : this.#next();
    if (next === null) return;
    if (next.missing.length > 0) return this.#store.gaps.waitAt(next);
    this.#store.gaps.close();
    const { stored, position, asked } = next.outcome;
    if (stored !== null) {
      this.#replayed--;
      this.#replayedEndsMs.push(endOf(stored));
    }
    this.#store.history.noteDelivery(next.key);
    this.#store.replay.noteDelivery(next.key, stored === null);
    this.deliveredPosition = Math.max(this.deliveredPosition, position);
    this.last = { key: next.key, position };
    this.#delivered.set(next.key, this.#delivered.size + 1);
    this.onDelivery(position);
    this.release(next.key);
    this.isDelivering = true;
    asked?.();
  }

  /** Delivers nothing until the task has ended. It must not reject. */
  holdDuring(task: Promise<unknown>): void {
    this.#holds++;
    void task.then(() => {
      this.#holds--;
      this.deliverSoon();
    });
  }
}
