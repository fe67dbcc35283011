import type { Clock } from '../io/index.ts';
import type { Wal } from '../wal/index.ts';

/** Knows how long the disk has been busy with a write. */
export class DiskWatch {
  readonly #wal: Wal;
  readonly #clock: Clock;
  readonly #stalledMs: number;
  /** When the last process pause ended. No write could be seen to finish during it. */
  #awokeMs: number;

  constructor(options: {
    readonly wal: Wal;
    readonly clock: Clock;
    /** A write that takes this long means that the disk is dead. */
    readonly stalledMs: number;
  }) {
    this.#wal = options.wal;
    this.#clock = options.clock;
    this.#stalledMs = options.stalledMs;
    this.#awokeMs = options.clock.nowMs();
  }

  /** The process was paused until now. */
  awoke(): void {
    this.#awokeMs = this.#clock.nowMs();
  }

  /**
   * How long the oldest write has been waiting, whole milliseconds; 0 when there is none.
   * @throws Error when the disk is dead. One that is only full is not.
   */
  waitingMs(): number {
    const sinceMs = this.#wal.waitingMs() ?? 0;
    const waitingMs = Math.round(Math.min(sinceMs, this.#clock.nowMs() - this.#awokeMs));
    if (waitingMs < this.#stalledMs || this.#wal.lacksRoom === true) return waitingMs;
    throw new Error(`the disk has not finished a write for ${waitingMs} ms`);
  }
}
