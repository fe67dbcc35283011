import type { Budget, HeldBytes } from '../grpc/index.ts';

/** One exchange's part of the member's budget. An HTTP/2 stream counts its own. */
export class Holding implements HeldBytes {
  readonly #budget: Budget;
  #bytes = 0;
  #isClosed = false;

  constructor(budget: Budget) {
    this.#budget = budget;
  }

  hold(bytes: number): boolean {
    if (this.#isClosed || !this.#budget.fits(bytes)) return false;
    this.#budget.add(bytes);
    this.#bytes += bytes;
    return true;
  }

  release(bytes: number): void {
    const released = Math.min(bytes, this.#bytes);
    this.#budget.release(released);
    this.#bytes -= released;
  }

  /** Releases all bytes. */
  close(): void {
    this.#isClosed = true;
    this.release(this.#bytes);
  }
}
