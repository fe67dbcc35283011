/** A connection that holds less is never slowed down because of other connections. */
const SMALL_BYTES = 1024 * 1024;

/** Counts bytes held for clients, against a per-connection limit and a server-wide limit. */
export class Budget {
  readonly #bytesMax: number;
  readonly #shared: Budget | null;
  #used = 0;

  constructor(bytesMax: number, shared: Budget | null = null) {
    this.#bytesMax = bytesMax;
    this.#shared = shared;
  }

  get used(): number {
    return this.#used;
  }

  /** True if over half of a limit is used, partly by this connection. Senders should wait. */
  get isTight(): boolean {
    if (this.#used * 2 > this.#bytesMax) return true;
    return this.#used > SMALL_BYTES && this.#shared?.isTight === true;
  }

  /** True if this many more bytes fit. */
  fits(bytes: number): boolean {
    if (this.#used + bytes > this.#bytesMax) return false;
    return this.#shared === null || this.#shared.fits(bytes);
  }

  /** Counts newly held bytes. Check `fits` first. */
  add(bytes: number): void {
    this.#used += bytes;
    this.#shared?.add(bytes);
  }

  /** Stops counting these bytes. */
  release(bytes: number): void {
    this.#used -= bytes;
    this.#shared?.release(bytes);
  }
}
