/** The smallest burst, however low the rate is. */
const BURST_MIN = 10;
/**
 * Pause after a refusal, milliseconds. No request passes, and the refusal is sent only afterwards.
 * Otherwise a client that retries at once would cost more than one that is served. The pause also
 * keeps a clerk's command from overtaking a refused one.
 */
const PAUSE_MS = 500;

/**
 * Limits the request rate. Unused tokens allow a burst of up to one second's requests. Times are
 * milliseconds of one clock.
 */
export class TokenBucket {
  readonly #perSecond: number;
  readonly #sizeMax: number;
  /** Below 0: requests that came too early and run later. */
  #tokens: number;
  #filledMs: number;
  #notBeforeMs = 0;

  constructor(perSecond: number, nowMs: number) {
    this.#perSecond = perSecond;
    this.#sizeMax = Math.max(perSecond, BURST_MIN);
    this.#tokens = this.#sizeMax;
    this.#filledMs = nowMs;
  }

  /** False: the request has to be refused. */
  take(nowMs: number): boolean {
    if (nowMs < this.#notBeforeMs) return false;
    this.#fill(nowMs);
    if (this.#tokens >= 1) {
      this.#tokens--;
      return true;
    }
    this.#notBeforeMs = nowMs + PAUSE_MS;
    return false;
  }

  /** How long to delay the answer after `take` has refused, milliseconds. */
  pauseMs(nowMs: number): number {
    return Math.max(0, this.#notBeforeMs - nowMs);
  }

  /**
   * For a request that cannot be refused: how long others have to wait after it, milliseconds.
   * Null: too many such requests wait already.
   */
  borrow(nowMs: number): number | null {
    this.#fill(nowMs);
    if (this.#tokens <= -this.#sizeMax) return null;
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
