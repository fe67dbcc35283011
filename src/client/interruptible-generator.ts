/**
 * An async generator whose `return` also interrupts a pending `next`. A plain generator waits for
 * that value first, possibly forever, so abandoned readers would pile up.
 */
export class InterruptibleGenerator<T> implements AsyncGenerator<T, void, undefined> {
  readonly #values: AsyncGenerator<T, void, undefined>;
  readonly #leaving = new AbortController();

  /** `run` must end soon after its signal aborts. Its final error is ignored. */
  constructor(run: (leaving: AbortSignal) => AsyncGenerator<T, void, undefined>) {
    this.#values = run(this.#leaving.signal);
  }

  /** The next value. Resolves as done if `return` is called meanwhile. */
  async next(): Promise<IteratorResult<T, void>> {
    try {
      return await this.#values.next();
    } catch (error) {
      if (this.#leaving.signal.aborted) return { done: true, value: undefined };
      throw error;
    }
  }

  /** Leaves the generator. Safe to call twice. */
  async return(): Promise<IteratorReturnResult<undefined>> {
    this.#leaving.abort();
    await this.#values.return();
    return { done: true, value: undefined };
  }

  async throw(error: unknown): Promise<IteratorResult<T, void>> {
    this.#leaving.abort();
    return await this.#values.throw(error);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }
}
