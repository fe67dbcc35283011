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

  constructor(turns = new Turns(), prefix: Uint8Array = EMPTY_BYTES) {
    this.#turns = turns;
    this.#prefix = prefix;
  }

  /** The same waiters, as a namespace names them. */
  within(prefix: Uint8Array): Waiters {
    return new Waiters(this.#turns, concatBytes([this.#prefix, prefix]));
  }

  /** Runs `ask` once no earlier waiter of this clerk is left, or the signal has aborted. */
  inTurn(
    { name, createRevision }: { readonly name: string; readonly createRevision: number },
    signal: AbortSignal,
    ask: () => Promise<void>,
  ): Promise<void> {
    const queue = bytesKey(concatBytes([this.#prefix, bytesOf(`${name}/`, 'name')]));
    return this.#turns.inTurn({ queue, rank: createRevision }, signal, ask);
  }
}
