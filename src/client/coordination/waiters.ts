import { Turns } from '../../io/index.ts';
import { bytesKey, concatBytes, EMPTY_BYTES } from '../../lib/index.ts';
import { bytesOf } from '../text.ts';

/**
 * A clerk's waiters for locks and elections. Only the clerk's first waiter in each queue asks the
 * cluster. This saves watches, and etcd and older members read the whole queue for each question.
 */
export class Waiters {
  readonly #turns: Turns;
  readonly #prefix: Uint8Array;
  /** The queues that `entering` runs for. */
  readonly #entered: Set<string>;

  constructor(turns = new Turns(), prefix: Uint8Array = EMPTY_BYTES, entered = new Set<string>()) {
    this.#entered = entered;
    this.#turns = turns;
    this.#prefix = prefix;
  }

  /** The same waiters, as a namespace names them. */
  within(prefix: Uint8Array): Waiters {
    return new Waiters(this.#turns, concatBytes([this.#prefix, prefix]), this.#entered);
  }

  /** Runs `enter`. The queue cannot be empty if an earlier call of this clerk is entering it. */
  async entering<T>(name: string, enter: (mayBeEmpty: boolean) => Promise<T>): Promise<T> {
    const queue = this.#queueOf(name);
    if (this.#entered.has(queue)) return await enter(false);
    this.#entered.add(queue);
    try {
      return await enter(true);
    } finally {
      this.#entered.delete(queue);
    }
  }

  /** Runs `ask` once no earlier waiter of this clerk is left, or the signal has aborted. */
  inTurn(
    { name, createRevision }: { readonly name: string; readonly createRevision: number },
    signal: AbortSignal,
    ask: () => Promise<void>,
  ): Promise<void> {
    return this.#turns.inTurn({ queue: this.#queueOf(name), rank: createRevision }, signal, ask);
  }

  #queueOf(name: string): string {
    return bytesKey(concatBytes([this.#prefix, bytesOf(`${name}/`, 'name')]));
  }
}
