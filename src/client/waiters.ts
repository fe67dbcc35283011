import { onAbort } from '../io/index.ts';
import { bytesKey, concatBytes, deferred, EMPTY_BYTES } from '../lib/index.ts';
import { bytesOf } from './text.ts';

interface Waiter {
  readonly createRevision: number;
  /** Resolves when it is at the front of the queue, or has given up. */
  readonly done: Promise<void>;
}

/**
 * A clerk's waiters for locks and elections. To find a predecessor, the cluster must look at the
 * whole queue. So only the clerk's first waiter in each queue asks, and the others wait here.
 */
export class Waiters {
  readonly #byQueue: Map<string, Waiter[]>;
  readonly #prefix: Uint8Array;

  constructor(byQueue = new Map<string, Waiter[]>(), prefix: Uint8Array = EMPTY_BYTES) {
    this.#byQueue = byQueue;
    this.#prefix = prefix;
  }

  /** The same waiters, as a namespace names them. */
  within(prefix: Uint8Array): Waiters {
    return new Waiters(this.#byQueue, concatBytes([this.#prefix, prefix]));
  }

  /** Runs `ask` once no earlier waiter of this clerk is left, or the signal has aborted. */
  async inTurn(
    { name, createRevision }: { readonly name: string; readonly createRevision: number },
    signal: AbortSignal,
    ask: () => Promise<void>,
  ): Promise<void> {
    const queue = bytesKey(concatBytes([this.#prefix, bytesOf(`${name}/`, 'name')]));
    const waiters = this.#byQueue.get(queue) ?? [];
    const done = deferred<void>();
    const own = { createRevision, done: done.promise };
    this.#byQueue.set(queue, waiters);
    waiters.push(own);
    try {
      while (!signal.aborted) {
        const ahead = waiters.findLast((each) => each.createRevision < createRevision);
        if (ahead === undefined) break;
        await untilDone(ahead, signal);
      }
      await ask();
    } finally {
      waiters.splice(waiters.indexOf(own), 1);
      if (waiters.length === 0) this.#byQueue.delete(queue);
      done.resolve();
    }
  }
}

async function untilDone({ done }: Waiter, signal: AbortSignal): Promise<void> {
  const aborted = deferred<void>();
  const forget = onAbort(signal, aborted.resolve);
  await Promise.race([done, aborted.promise]);
  forget();
}
