import { afterPromises, type Timer } from '../../io/index.ts';
import { deferred } from '../../lib/index.ts';
import { failedStepsOf } from '../records/step-error.ts';
import type { Call } from './checkpoint-store.ts';
import type { BranchEnd, OpenRace } from './decisions.ts';
import type { RaceKind } from './promise-wrapper.ts';
import { withCheck } from './replay-check.ts';
import type { Parts } from './runner-parts.ts';

/*
 * Keeps the winner of each `Promise.race` and `Promise.any` in a handler. The order of outcomes is
 * not enough: a winner behind a slow `await` looks like a removed step, and the loser would win.
 * These races have no names, so a replay finds them by their order and their outcomes.
 *
 * 1. A race that may depend on steps leaves a *decision*: its winner, and the last outcome before
 *    that. The handler begins new work only after it is stored.
 * 2. A replay repeats the decisions in their order. A branch that contradicts the next one is
 *    *held*, so that the old winner can end first.
 * 3. A call that a run has stored without this guard may have followed any winner. A branch is held
 *    until the handler has made all such calls that came before the branch's outcome.
 * 4. A branch that no outcome has ended may belong to a library, such as the timeout of a query.
 *    It is held for only a second. The run is then *in doubt*: it replays, but begins nothing new
 *    and cannot complete its job, until the contradiction is gone.
 * 5. After a minute of a hold or a doubt, the attempt fails.
 *
 * An error that is no step's passes at once. Like any read outside steps, it may differ in each run.
 */

const PATIENCE_MS = 60_000;
const INDIRECT_HOLD_MS = 1_000;

interface Race extends OpenRace {
  isOver: boolean;
  /** True during the turn in which it began. */
  isNew: boolean;
  /** `race` stores its own winner. */
  readonly isNamed: boolean;
}

interface Held {
  readonly end: BranchEnd & { readonly race: Race };
  /** Lets the branch end. Null once the run has gone on in doubt. */
  pass: (() => void) | null;
  missing: string;
  timer: Timer | null;
  /** Ends the task that keeps the run in memory. */
  endTask: () => void;
}

/** The parts of a `StepRunner` that its guard uses. */
export interface GuardOwner {
  /** Null until the handler calls a step. */
  readonly parts: () => Parts | null;
  /** Keeps the run in memory during this task. */
  readonly busy: (task: Promise<void>) => Promise<void>;
}

/** The races in one call of a handler. */
export class RaceGuard {
  readonly #call: Call;
  readonly #owner: GuardOwner;
  #openRaces = 0;
  #held: Held[] = [];
  #onCertain: (() => void)[] = [];
  #isClosed = false;

  constructor(call: Call, owner: GuardOwner) {
    this.#call = call;
    this.#owner = owner;
  }

  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  /** True if no missing call can be the winner of a race now. */
  get isOutsideRaces(): boolean {
    return this.#openRaces === 0 && !this.isHolding;
  }

  /** The branches that the real function gets in place of these. */
  *watch(kind: RaceKind, branches: Iterable<unknown>, isNamed = false): Generator<unknown> {
    const deliveries = this.#owner.parts()?.store.order.deliveries ?? 0;
    const start = { branches: 0, depth: this.#openRaces, deliveries, calls: [] };
    const race: Race = { ...start, isOver: false, isNew: true, isNamed };
    void afterPromises().then(() => (race.isNew = false));
    let failures = 0;
    for (const branch of branches) {
      const index = race.branches++;
      if (index === 0) this.#openRaces++;
      const key = this.#owner.parts()?.store.branches.keyOf(branch);
      if (key !== undefined) race.calls.push(key);
      yield new Promise((resolve, reject) => {
        const onError = (error: unknown): void => {
          if (kind === 'race' && failedStepsOf(error).length > 0)
            return this.#noteEnd(race, index, () => reject(error));
          if (kind === 'race' || ++failures === race.branches) this.#close(race);
          reject(error);
        };
        const onValue = (value: unknown): void => this.#noteEnd(race, index, () => resolve(value));
        Promise.resolve(branch).then(onValue, onError);
      });
    }
  }

  /** Await it before new work, and before the job's completion. Null if that may begin now. */
  untilCertain(): Promise<void> | null {
    if (!this.#isInDoubt) return null;
    return new Promise((resolve) => this.#onCertain.push(resolve));
  }

  /** Call it after each call of the handler, and in the turn after each outcome. */
  lookSoon(): void {
    if (this.isHolding) void this.#call.scheduler.turn().then(() => this.#look(null));
  }

  /** The handler has ended, so no held branch matters any more. */
  noteReturn(): void {
    for (const held of this.#held) if (held.pass !== null) this.#drop(held);
  }

  close(): void {
    this.#isClosed = true;
    for (const held of this.#held) this.#drop(held);
    for (const resolve of this.#onCertain.splice(0)) resolve();
  }

  get #isInDoubt(): boolean {
    return this.#held.some(({ pass }) => pass === null);
  }

  #noteEnd(race: Race, index: number, pass: () => void): void {
    const parts = this.#owner.parts();
    if (race.isOver || this.#isClosed) return pass();
    const { deliveries = 0, last = null, isDelivering = false } = parts?.store.order ?? {};
    const isEarly = deliveries === race.deliveries;
    const isOfSteps = !isEarly || race.calls.length > 0 || (race.isNew && deliveries > 0);
    if (parts === null || !isOfSteps) {
      this.#close(race);
      return pass();
    }
    const outcome = { after: last?.key ?? null, position: last?.position ?? 0 };
    const how = { isDirect: isDelivering && !isEarly, isImmediate: race.isNew, isEarly };
    const end = { race, index, ...outcome, ...how };
    const held: Held = { end, pass, missing: '', timer: null, endTask() {} };
    const later = this.#held.findIndex((other) => other.end.position > end.position);
    this.#held = this.#held.toSpliced(later < 0 ? this.#held.length : later, 0, held);
    if (!parts.store.isLoaded)
      void Promise.allSettled([parts.store.loaded]).then(() => this.lookSoon());
    this.#look(held);
    if (this.#held.includes(held)) this.#hold(held);
  }

  /** `fresh` has ended in this very turn. */
  #look(fresh: Held | null): void {
    const parts = this.#owner.parts();
    if (parts === null || !parts.store.isLoaded || this.#isClosed) return;
    const { decisions, order } = parts.store;
    // A branch that was held earlier comes first, also if it has to wait for the replay.
    const waiting = new Set<Race>();
    for (const held of this.#held) {
      const { race } = held.end;
      if (!this.#held.includes(held)) continue;
      const verdict = decisions.judge(held.end);
      if (typeof verdict === 'object') held.missing = verdict.missing;
      // An earlier outcome of the replay may still end another branch.
      else if (verdict === 'decides' && (held === fresh ? waiting.has(race) : order.isReplaying))
        waiting.add(race);
      else {
        const row = verdict === 'decides' && !race.isNamed ? decisions.rowFor(held.end) : null;
        if (row !== null)
          this.#owner.busy(parts.failures.writeRow(...row)).catch(this.#call.interrupt);
        this.#drop(held);
        this.#close(race);
        held.pass?.();
        this.lookSoon();
      }
    }
    if (!this.#isInDoubt) for (const resolve of this.#onCertain.splice(0)) resolve();
  }

  #hold(held: Held): void {
    const { clock } = this.#call.context;
    const { promise, resolve } = deferred<void>();
    held.endTask = resolve;
    void this.#owner.busy(promise);
    const awaitEnd = (): void => {
      held.timer = clock.setTimer(PATIENCE_MS, () => this.#giveUp(held));
    };
    if (held.end.isDirect) return awaitEnd();
    held.timer = clock.setTimer(INDIRECT_HOLD_MS, () => {
      const { pass } = held;
      held.pass = null;
      awaitEnd();
      this.#close(held.end.race);
      pass?.();
    });
  }

  #close(race: Race): void {
    if (race.isOver) return;
    race.isOver = true;
    this.#openRaces--;
    for (const held of this.#held) {
      if (held.end.race !== race || held.pass === null) continue;
      this.#drop(held);
    }
  }

  #drop(held: Held): void {
    this.#held = this.#held.filter((each) => each !== held);
    held.timer?.cancel();
    held.endTask();
  }

  #giveUp({ missing }: Held): void {
    const call = missing === '' ? 'its old winner' : JSON.stringify(missing);
    const said = `a Promise.race could get another winner than before, because the handler has not reached ${call} for a minute`;
    const advice =
      'Mend the slow await or bring the changed step back, and retry the job. ' +
      'A retry with force decides the race again';
    const check = this.#owner.parts()?.store.decisions.check ?? '';
    this.#call.interrupt(withCheck(new Error(`${said}. ${advice}`), check));
  }
}
