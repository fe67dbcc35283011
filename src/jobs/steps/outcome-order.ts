import { endOf, type StoredCall } from '../format/index.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import type { HandlerScheduler } from '../run/handler-scheduler.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** A call whose outcome waits for earlier ones. */
export interface Gap {
  readonly key: string;
  readonly startedMs: number;
  readonly outcome: Undelivered;
  /** The rows of the earlier outcomes and calls, by key. */
  readonly missing: ReadonlyMap<string, StoredCall>;
}

/** An outcome that the handler has not seen in this run. */
interface Undelivered {
  /** Null for an outcome of this run. */
  stored: StoredCall | null;
  position: number;
  /** Null while the outcome is being written, or while the handler has not asked for it. */
  asked: { readonly startedMs: number; readonly deliver: () => void } | null;
}

/** Decides what happens at the gaps in one call of a handler. */
export interface GapPolicy {
  /** True while an outcome waits at a gap. */
  readonly isWaiting: boolean;
  /** Call it for each stored row. Returns the row as the replay must treat it. */
  noteRow(key: string, row: StoredCall): StoredCall;
  /** Call it for each call of the handler, also after the end of its run. */
  noteCall(keys: readonly [outcome: string, ...others: string[]]): void;
  /** Picks the outcome that comes next. Its `missing` is valid until the next one is taken. */
  choose(asked: Iterable<Gap>): Gap | null;
  /** Call it whenever the next outcome has a gap before it. */
  waitAt(gap: Gap): void;
  /** Tells which sleeps and waits may end now. */
  waitsThatMayEnd(): (isEvent: boolean, name: string) => boolean;
  /** Call it before each outcome. Resolves when the run may go on; null if it may at once. */
  goOn(): Promise<void> | null;
  /** Call it after each outcome. Null for no write. */
  clearMark(key: string): Promise<unknown> | null;
  /** The handler has returned or thrown, so no order matters any more. */
  noteReturn(): void;
  /** `lastStep` is the key of a step that may have answered the error. Never rejects. */
  noteThrow(lastStep: string | null): Promise<unknown>;
  close(): void;
}

/**
 * Gives a handler its outcomes in the same order in each run, so that it takes the same branches.
 * An outcome takes its position before it is written. It waits for all earlier ones.
 */
export class OutcomeOrder {
  /** False if revisions order the job's rows. */
  hasPositions = true;
  /** The highest position that earlier runs have stored. */
  loadedPosition = 0;
  /** The highest position that the handler has got. */
  deliveredPosition = 0;
  /** True during the turn in which the handler gets an outcome. */
  isDelivering = false;
  readonly #store: CheckpointStore;
  readonly #scheduler: HandlerScheduler;
  /** By key, in the order of delivery. */
  #undelivered = new Map<string, Undelivered>();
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

  /** Null unless the next outcome waits for a call that the handler has not made. */
  get gap(): Gap | null {
    const next = this.#next();
    return next !== null && next.missing.size > 0 ? next : null;
  }

  /** The keys of the outcomes that the handler has asked for, but not got. */
  get askedKeys(): string[] {
    return [...this.#undelivered].flatMap(([key, { asked }]) => (asked === null ? [] : key));
  }

  load(rows: { key: string; modRevision: number; stored: StoredCall }[]): void {
    // Positions survive an undo or an import, but releases up to 0.3.0 have stored none.
    this.hasPositions = rows.every(({ stored }) => stored.position !== undefined);
    const rank = (row: (typeof rows)[number]): number =>
      this.hasPositions ? Number(row.stored.position) : row.modRevision;
    for (const { key, stored } of rows.sort((a, b) => rank(a) - rank(b))) {
      const { position = 0, isOptional } = stored;
      this.#undelivered.set(key, { stored, position, asked: null });
      this.#position = Math.max(this.#position, Math.ceil(position));
      if (isOptional !== true) this.loadedPosition = position;
    }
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

  /** Resolves when the handler may see the outcome of work that began at this wall time. */
  deliver(key: string, startedMs: number): Promise<void> {
    this.#store.history.noteEnd(key);
    this.#reading.delete(key);
    return new Promise((deliver) => {
      const { stored = null, position = 0 } = this.#undelivered.get(key) ?? {};
      if (stored !== null) this.#replayed++;
      this.#undelivered.set(key, { stored, position, asked: { startedMs, deliver } });
      this.deliverSoon();
    });
  }

  /** Ends all waiting, because the run is over. */
  close(): void {
    this.#store.gaps.close();
    for (const resolve of this.#onReplayed.splice(0)) resolve();
    for (const { asked } of this.#undelivered.values()) asked?.deliver();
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

  /** The outcomes that the handler has asked for, in order. A write in progress ends the list. */
  *#asked(): Generator<Gap> {
    const missing = new Map<string, StoredCall>();
    for (const [key, outcome] of this.#undelivered) {
      const { stored, asked } = outcome;
      if (asked !== null) yield { key, outcome, missing, ...asked };
      else if (stored === null || this.#reading.has(key)) return;
      else if (stored.position !== undefined && stored.isOptional !== true)
        missing.set(key, stored);
    }
  }

  #next(): Gap | null {
    return this.#store.gaps.choose(this.#asked());
  }

  #deliverNext(): void {
    this.isDelivering = false;
    if (!this.isReplaying) for (const resolve of this.#onReplayed.splice(0)) resolve();
    const next = this.#holds > 0 ? null : this.#next();
    if (next === null) return;
    if (next.missing.size > 0) return this.#store.gaps.waitAt(next);
    const slot = this.#store.gaps.goOn();
    if (slot !== null) return this.holdDuring(slot);
    const { stored, position, asked } = next.outcome;
    if (stored !== null) {
      this.#replayed--;
      this.#replayedEndsMs.push(endOf(stored));
    }
    this.#store.history.noteDelivery(next.key, stored === null);
    this.#store.replay.noteDelivery(next.key, stored === null);
    this.deliveredPosition = Math.max(this.deliveredPosition, position);
    this.release(next.key);
    this.isDelivering = true;
    asked?.deliver();
  }

  /** Delivers nothing until the task has ended. It must not reject. */
  holdDuring(task: Promise<unknown>): void {
    this.#holds++;
    void task.then(() => {
      this.#holds--;
      this.deliverSoon();
    });
  }

  /** Lets the outcome of an added step come next, and returns its position before `next`. */
  insert({ key, outcome }: Gap, next: number): number {
    const last = this.deliveredPosition < next ? this.deliveredPosition : Math.ceil(next) - 1;
    // A loop may add further steps here.
    outcome.position = last + (next - last) / QUEUE_LIMITS.checkpointsMax;
    this.#undelivered = new Map([[key, outcome], ...this.#undelivered]);
    return outcome.position;
  }

  /**
   * Moves the missing outcomes behind the waiting call. They still precede all later outcomes,
   * because the handler may ask for them after a `retry`. No outcome waits for a dropped one.
   */
  passOver({ key: waiting, missing }: Gap, dropped: readonly string[]): void {
    for (const key of dropped) {
      const outcome = this.#undelivered.get(key);
      if (outcome?.stored) outcome.stored = { ...outcome.stored, isOptional: true };
    }
    const all = [...this.#undelivered];
    const earlier = all.slice(0, all.findIndex(([key]) => key === waiting) + 1);
    this.#undelivered = new Map([...earlier.filter(([key]) => !missing.has(key)), ...all]);
  }
}
