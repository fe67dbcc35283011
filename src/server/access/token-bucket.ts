/** The smallest burst, however low the rate is. */
const BURST_MIN = 10;
/** A burst holds the requests of this many seconds. Other users wait while it runs. */
const BURST_SECONDS = 0.1;
/** Borrowed tokens are paid back within this many seconds, except at the lowest rates. */
const DEBT_SECONDS = 2;

/** Limits the request rate. Unused tokens allow a burst. Times are milliseconds of one clock. */
export class TokenBucket {
  readonly #perSecond: number;
  readonly #sizeMax: number;
  /** Below 0: requests that came too early and run later. */
  #tokens: number;
  #filledMs: number;

  constructor(perSecond: number, nowMs: number) {
    this.#perSecond = perSecond;
    this.#sizeMax = Math.max(perSecond * BURST_SECONDS, BURST_MIN);
    this.#tokens = this.#sizeMax;
    this.#filledMs = nowMs;
  }

  /** False if the request comes too early. */
  take(nowMs: number): boolean {
    this.#fill(nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  /**
   * For a request that cannot be refused: how long others have to wait after it, milliseconds.
   * Null: too many such requests wait already.
   */
  borrow(nowMs: number): number | null {
    this.#fill(nowMs);
    if (this.#tokens <= -Math.max(this.#perSecond * DEBT_SECONDS, BURST_MIN)) return null;
    this.#tokens--;
    return Math.max(0, (-this.#tokens / this.#perSecond) * 1000);
  }

  /** A full bucket behaves like a new one. */
  isFull(nowMs: number): boolean {
    this.#fill(nowMs);
    return this.#tokens === this.#sizeMax;
  }

  #fill(nowMs: number): void {
    const tokens = this.#tokens + ((nowMs - this.#filledMs) / 1000) * this.#perSecond;
    this.#tokens = Math.min(tokens, this.#sizeMax);
    this.#filledMs = nowMs;
  }
}
