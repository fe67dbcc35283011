import { AsyncLocalStorage } from 'node:async_hooks';
import { isWorkerd } from '../../client/internal.ts';
import type { Located } from '../format/index.ts';

/*
 * An `add` without a `tx` does not show whether a handler has called it. An async context would,
 * but on Node 20 it slows every promise of the process. So handlers get one only for a while, after
 * their clerk has added the same data many times in a row.
 */

/** Equal adds in a row that begin the first probe. Ten times as many begin each further one. */
const FIRST_STREAK = 10;
/** Calls of handlers in one probe. */
const PROBED_CALLS = 100;

const storage = new AsyncLocalStorage<{ readonly probe: HandlerProbe; taken: Located | null }>();
/** The probed handlers that run now, in all queues. */
let running = 0;

/** Finds the job whose handler adds to its own queue. */
export class HandlerProbe {
  #lastJson: string | undefined;
  #streak = 0;
  #nextProbeAt = FIRST_STREAK;
  #callsLeft = 0;

  /** Notes an add of these data. Null unless a probed handler of this queue has called it. */
  callerOf(json: string | undefined): Located | null {
    if (json !== this.#lastJson) [this.#streak, this.#nextProbeAt] = [0, FIRST_STREAK];
    this.#lastJson = json;
    if (++this.#streak === this.#nextProbeAt) {
      this.#nextProbeAt *= 10;
      this.prolong();
    }
    const store = storage.getStore();
    return store?.probe === this ? store.taken : null;
  }

  prolong(): void {
    this.#callsLeft = PROBED_CALLS;
  }

  run(taken: Located, handler: () => unknown): unknown {
    return this.#callsLeft === 0 ? handler() : this.#runProbed(taken, handler);
  }

  async #runProbed(taken: Located, handler: () => unknown): Promise<unknown> {
    const store: { probe: HandlerProbe; taken: Located | null } = { probe: this, taken };
    this.#callsLeft--;
    running++;
    try {
      return await storage.run(store, handler);
    } finally {
      // A socket or a timer may keep the context.
      store.taken = null;
      // Cloudflare's runtime refuses that call.
      if (--running === 0 && !isWorkerd()) storage.disable();
    }
  }
}
