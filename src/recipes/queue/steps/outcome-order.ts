import type { Clock, Timer } from '../../../io/index.ts';
import type { StoredCheckpoint } from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { HandlerScheduler } from '../worker/handler-scheduler.ts';

/** An outcome that the handler has not seen in this run. */
interface Undelivered {
  /** Null for an outcome of this run. */
  readonly stored: StoredCheckpoint | null;
  /** Null while the outcome is being written, or while the handler has not asked for it. */
  asked: { readonly startedMs: number; readonly deliver: () => void } | null;
}

/**
 * Gives a handler its outcomes in the same order in each run, so that a race has the same winner.
 * An outcome takes its position before it is written. It waits for all earlier ones.
 */
export class OutcomeOrder {
  readonly #clock: Clock;
  readonly #scheduler: HandlerScheduler;
  /** By key, in the order of delivery. */
  readonly #undelivered = new Map<string, Undelivered>();
  /** When the stored outcomes that the handler has got came about. */
  readonly #replayedEndsMs: number[] = [];
  #position = 0;
  /** Set while an outcome waits for a stored one, for which changed code may never ask. */
  #timer: Timer | undefined;
  #replayed = 0;
  #hasSkipped = false;

  constructor(clock: Clock, scheduler: HandlerScheduler) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /** True while the handler waits for the outcomes of earlier runs. */
  get isReplaying(): boolean {
    return this.#replayed > 0 || this.#timer !== undefined;
  }

  /** Revisions order the rows of release 0.3.0. Positions also survive an undo or an import. */
  load(rows: { key: string; modRevision: number; stored: StoredCheckpoint }[]): void {
    const hasPositions = rows.every(({ stored }) => stored.position !== undefined);
    const rank = (row: (typeof rows)[number]): number =>
      hasPositions ? Number(row.stored.position) : row.modRevision;
    for (const { key, stored } of rows.sort((a, b) => rank(a) - rank(b))) {
      this.#undelivered.set(key, { stored, asked: null });
      this.#position = Math.max(this.#position, stored.position ?? 0);
    }
  }

  /** The result tells the end of the first stored outcome that the handler gets from now on. */
  nextReplayedEnd(): () => number | undefined {
    const at = this.#replayedEndsMs.length;
    return () => this.#replayedEndsMs[at];
  }

  /** Returns the position of a new outcome. Call `deliver` or `release` after its write. */
  reserve(key: string): number {
    this.#undelivered.set(key, { stored: null, asked: null });
    return ++this.#position;
  }

  release(key: string): void {
    if (this.#undelivered.delete(key)) this.#deliverSoon();
  }

  /** Resolves when the handler may see the outcome of work that began at this wall time. */
  deliver(key: string, startedMs: number): Promise<void> {
    return new Promise((deliver) => {
      const stored = this.#undelivered.get(key)?.stored ?? null;
      if (stored !== null) this.#replayed++;
      this.#undelivered.set(key, { stored, asked: { startedMs, deliver } });
      this.#deliverSoon();
    });
  }

  /** Ends all waiting, because the run is over. */
  close(): void {
    this.#timer?.cancel();
    for (const { asked } of this.#undelivered.values()) asked?.deliver();
    this.#undelivered.clear();
  }

  #deliverSoon(): void {
    void this.#scheduler.turn().then(() => this.#deliverNext());
  }

  #deliverNext(): void {
    const missing = new Map<string, StoredCheckpoint>();
    for (const [key, { stored, asked }] of this.#undelivered) {
      if (asked === null) {
        if (stored === null) break;
        if (stored.position !== undefined && stored.isOptional !== true) missing.set(key, stored);
        continue;
      }
      if (missing.size > 0) this.#timer ??= this.#skipLater(missing, asked.startedMs);
      else {
        this.#timer?.cancel();
        this.#timer = undefined;
        if (stored !== null) {
          this.#replayed--;
          this.#replayedEndsMs.push(stored.endedMs ?? stored.atMs);
        }
        this.release(key);
        asked.deliver();
      }
      break;
    }
  }

  /**
   * The handler may await something of its own first. It gets as long as it once had, and a second
   * more. But after one outcome was skipped, the code has probably changed, and a removed step of a
   * loop must not cost that second in each round. A sibling of the waiting call gets no time then.
   */
  #skipLater(missing: Map<string, StoredCheckpoint>, sinceMs: number): Timer {
    const { min, max } = QUEUE_LIMITS.replayWaitMs;
    const [first] = missing.values();
    const overlapMs = Math.max(0, (first?.endedMs ?? first?.atMs ?? 0) - sinceMs);
    const apartMs = Math.abs((first?.startedMs ?? first?.atMs ?? 0) - sinceMs);
    const laterMs = apartMs <= QUEUE_LIMITS.togetherMs ? 0 : overlapMs;
    const skip = (): void => {
      this.#timer = undefined;
      this.#hasSkipped = true;
      for (const key of missing.keys())
        if (this.#undelivered.get(key)?.asked === null) this.#undelivered.delete(key);
      this.#deliverSoon();
    };
    return this.#clock.setTimer(Math.min(this.#hasSkipped ? laterMs : min + overlapMs, max), skip);
  }
}
