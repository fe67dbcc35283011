import type { Timer } from '../../io/index.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import type { Gap } from './outcome-order.ts';

/*
 * An outcome waits a second for the stored calls before it, which keeps the order behind a quick
 * `await`. It then goes on without them, because they were removed, or follow an added step.
 * Nothing of that is stored: a call that is only slow must keep its place for later runs.
 */

const WAIT_MS = 1_000;
/** A removed step of a loop must not cost a second in each round. */
const WAITS_PER_RUN_MAX = 3;
/** A worker remembers so many gaps. */
const KNOWN_GAPS_MAX = 1_000;

/**
 * By worker: the gaps at which one of its jobs has waited in vain, by the missing call. Its other
 * jobs run the same code, and a backlog of them must not pay a second each.
 */
const knownGaps = new WeakMap<object, Map<string, string>>();

/** Lets one call of a handler go on without the stored calls that it does not make. */
export class SkippedCalls {
  readonly #call: Call;
  readonly #store: CheckpointStore;
  /** `timer` is null once the second has passed. */
  #wait: { readonly key: string; timer: Timer | null } | null = null;
  #waitsLeft = WAITS_PER_RUN_MAX;
  #hasReturned = false;
  /** The calls for which no outcome waits any more. */
  readonly #skipped = new Set<string>();

  constructor(call: Call, store: CheckpointStore) {
    this.#call = call;
    this.#store = store;
  }

  /** True while an outcome waits at a gap. */
  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  isSkipped(key: string): boolean {
    return this.#skipped.has(key);
  }

  /** Call it for each call of the handler. */
  noteCall(key: string): void {
    if (!this.#skipped.has(key)) return;
    // An added step leads directly to the calls that it has passed, so they keep their order.
    if (this.#store.order.isDelivering) this.#skipped.clear();
    else this.#knownGaps.delete(this.#labelOf(key));
  }

  /** Call it whenever the next outcome has a gap before it. */
  waitAt({ key, missing }: Gap): void {
    const { order, history } = this.#store;
    // The handler has made that call, and a write delays its outcome.
    if (missing.some((each) => history.hasCalled(each))) return this.close();
    const known = this.#knownGaps;
    const [label, waiting] = [this.#labelOf(missing[0] ?? ''), this.#labelOf(key)];
    const isSameWait = this.#wait?.key === key;
    const hasWaited = isSameWait && this.#wait?.timer === null;
    if (hasWaited || this.#waitsLeft === 0) {
      if (known.size >= KNOWN_GAPS_MAX) known.clear();
      known.set(label, waiting);
    }
    if (this.#hasReturned || known.get(label) === waiting) {
      this.close();
      for (const each of missing) this.#skipped.add(each);
      order.holdDuring(Promise.resolve());
    } else if (!isSameWait) this.#beginWait(key);
  }

  /** The handler has returned or thrown, so no order matters any more. */
  noteReturn(): void {
    this.#hasReturned = true;
    if (this.isWaiting) this.#store.order.deliverSoon();
  }

  close(): void {
    this.#wait?.timer?.cancel();
    this.#wait = null;
  }

  get #knownGaps(): Map<string, string> {
    // A run can have a context of its own, but all runs of a worker share the scheduler.
    const { scheduler } = this.#call;
    const known = knownGaps.get(scheduler) ?? new Map<string, string>();
    knownGaps.set(scheduler, known);
    return known;
  }

  /** Names a call in all jobs of its handler. */
  #labelOf(key: string): string {
    return JSON.stringify([this.#call.taken.job.name, this.#store.nameOf(key)]);
  }

  #beginWait(key: string): void {
    const { context, activity, restartTimer } = this.#call;
    this.close();
    const timer = context.clock.setTimer(WAIT_MS, () => {
      this.#wait = { key, timer: null };
      this.#waitsLeft--;
      // The wait must not use up the handler's `timeoutMs`.
      if (activity.runningAttempts.length === 0) restartTimer();
      this.#store.order.deliverSoon();
    });
    this.#wait = { key, timer };
  }
}
