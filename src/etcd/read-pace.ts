import type { Clock } from '../io/index.ts';

/** A large read works for this long before it looks for writes, milliseconds. */
const WORK_MS = 1;
/** The pause after that work if there were writes, milliseconds. */
const REST_MS = 3;

/**
 * Schedules the turns of one large read. Yielding to the event loop is not enough beside writes.
 * A thread that never sleeps delays the log's threads, and the other processes on its cores.
 * So the read pauses while the store changes. Without writes it runs at full speed.
 */
export class ReadPace {
  readonly #clock: Pick<Clock, 'nowMs' | 'defer' | 'setTimer'>;
  readonly #feed: { readonly revision: number };
  /** The time and the store's revision when the current stretch of work began. */
  #sinceMs = 0;
  #revision = 0;

  constructor(
    clock: Pick<Clock, 'nowMs' | 'defer' | 'setTimer'>,
    feed: { readonly revision: number },
  ) {
    this.#clock = clock;
    this.#feed = feed;
    this.#begin();
  }

  /** Calls `proceed` in a later turn. */
  later(proceed: () => void): void {
    const isDue = this.#clock.nowMs() - this.#sinceMs >= WORK_MS;
    if (!isDue || this.#feed.revision === this.#revision) return this.#clock.defer(proceed);
    this.#clock.setTimer(REST_MS, () => {
      this.#begin();
      proceed();
    });
  }

  #begin(): void {
    this.#sinceMs = this.#clock.nowMs();
    this.#revision = this.#feed.revision;
  }
}
