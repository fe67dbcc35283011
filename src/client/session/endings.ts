import type { KvError } from '../../api/index.ts';
import { CLERK_LIMITS } from '../limits.ts';
import type { Resolution } from '../result.ts';
import { Call, type GiveUpReason, type Patience } from './call.ts';
import { type CommandPlace, givenUpError } from './refusals.ts';

/** Outcomes of a session's given-up commands, and the callers that wait for them. */
export class Endings {
  /** The most recent outcomes. */
  readonly #known = new Map<number, Resolution>();
  readonly #followers = new Map<number, Set<Call<Resolution | null>>>();

  /** True while a caller waits for an outcome. */
  get hasFollowers(): boolean {
    return this.#followers.size > 0;
  }

  /** null when it is not known here. */
  get(seq: number): Resolution | null {
    return this.#known.get(seq) ?? null;
  }

  /** Waits for the outcome of a pending command; null if only the cluster knows it. */
  follow(place: CommandPlace, patience: Patience): Promise<Resolution | null> {
    const call: Call<Resolution | null> = new Call<Resolution | null>(patience, (reason) => {
      this.#unfollow(place.seq, call);
      return givenUpError({
        what: `resolve(${place.seq})`,
        reason,
        call,
        inDoubt: false,
        place,
        trouble: null,
      });
    });
    const calls = this.#followers.get(place.seq) ?? new Set();
    this.#followers.set(place.seq, calls.add(call));
    return call.promise;
  }

  /** Reports a seq's outcome. With `remember`, keeps it for later lookups. */
  ended(seq: number, ending: Resolution | null, remember: boolean): void {
    if (remember && ending !== null) {
      this.#known.set(seq, ending);
      const oldest = this.#known.keys().next();
      if (this.#known.size > CLERK_LIMITS.endingsKept && !oldest.done) {
        this.#known.delete(oldest.value);
      }
    }
    const calls = this.#followers.get(seq);
    if (calls === undefined) return;
    this.#followers.delete(seq);
    for (const call of calls) call.resolve(ending);
  }

  rejectAll(error: KvError): void {
    for (const calls of this.#followers.values()) {
      for (const call of calls) call.reject(error);
    }
    this.#followers.clear();
  }

  giveUpAll(reason: GiveUpReason): void {
    const calls = [...this.#followers.values()].flatMap((waiting) => [...waiting]);
    for (const call of calls) call.giveUp(reason);
  }

  #unfollow(seq: number, call: Call<Resolution | null>): void {
    const calls = this.#followers.get(seq);
    calls?.delete(call);
    if (calls?.size === 0) this.#followers.delete(seq);
  }
}
