import { KvError } from '../../api/index.ts';
import { onAbort, type Timer } from '../../io/index.ts';
import { endOf, NEVER_MS, type StoredCall, startOf } from '../format/index.ts';
import { TOGETHER_MS } from '../records/timeline.ts';
import type { WorkOptions } from '../run/context.ts';
import { Postponement, shownJob } from '../run/failed-runs.ts';
import { lastEndOf } from './call-history.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import type { Gap, GapPolicy } from './outcome-order.ts';
import { warnOfReplay } from './skipped-calls.ts';

/*
 * The inference for handlers that use `Promise.race`. A replay with `removedSteps: 'any'` does not
 * run this code. It is frozen, because each further rule only moves its faults. A handler that
 * needs more uses `race`, which stores its winner.
 *
 * A replay can reach a stored call that the handler does not make. Either the call was removed, or
 * a slow `await` precedes it. The job waits for a *rival*: a call that overlapped the waiting one,
 * and so may have decided a race. It promises this:
 *
 * - With a list in `removedSteps`, a race keeps its winner if each branch begins with its call. The
 *   job fails if an undeclared rival stays away.
 * - Without that option, a race keeps its winner through a bounded wait. Then the job goes on.
 *
 * call-history.ts finds the overlaps. docs/reference/JOBS.md has the waiting times.
 */

/** The wait for any call. Afterwards the job shows its wait, and frees its slot. */
const FIRST_WAIT_MS = 1_000;
/** The wait for a rival of a step. A job also stores its waiting time after each such period. */
const RIVAL_WAIT_MS = 2 * 60_000;
/** The wait beside a sleep or an event, where a deadline could win, and before a failure. */
const LONG_WAIT_MS = 30 * 60_000;

const CURE = "replace Promise.race with race, and give removedSteps: 'any' to work";

/** The wait of one outcome. Its times are those of the worker's clock. */
interface Wait {
  readonly key: string;
  readonly sinceMs: number;
  /** The time that earlier runs have waited. */
  readonly beforeMs: number;
  readonly forgetStop: () => void;
  timer: Timer;
}

type Declared = Exclude<WorkOptions['removedSteps'], 'any'>;

/** Decides about the missing outcomes in one call of a handler. */
export class InferredRaces implements GapPolicy {
  #hasReturned = false;
  readonly #isDeclared: boolean;
  readonly #isRemoved: (name: string) => boolean;
  readonly #call: Call;
  readonly #store: CheckpointStore;
  #wait: Wait | null = null;
  /** True from the first long wait until the next outcome. */
  #isAtRest = false;
  /** The longest wait of earlier runs. This run waits longer before it ends. */
  #longestMs = 0;
  /** The longest wait after which this run has skipped a call; null before any skip. */
  #paidMs: number | null = null;
  /** The keys of the rows with `missing`. */
  readonly #marked = new Set<string>();
  /** A later call of these comes out of order. */
  readonly #skipped = new Set<string>();
  /** The calls that new outcomes have passed, each with those of them that had no rival. */
  readonly #passed = new Map<string, string[]>();
  #lastOutcomeMs = 0;
  #hasWarnedOfLateCall = false;
  #writes: Promise<unknown> = Promise.resolve();

  constructor(call: Call, store: CheckpointStore, removedSteps: Declared) {
    this.#call = call;
    this.#store = store;
    this.#isDeclared = removedSteps !== undefined;
    if (typeof removedSteps === 'function') {
      const job = shownJob(call.taken, call.calls);
      this.#isRemoved = (name) => removedSteps(name, job) === true;
    } else this.#isRemoved = (name) => removedSteps?.includes(name) === true;
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  /** @throws as `removedSteps`. */
  noteRow(key: string, row: StoredCall): StoredCall {
    if (row.missing !== undefined) this.#marked.add(key);
    if (row.isSkipped === true) this.#skipped.add(key);
    if (this.#store.history.hasCalled(key)) this.#warnIfLate(key);
    return this.#isRemoved(this.#store.nameOf(key)) ? { ...row, isOptional: true } : row;
  }

  noteCall(keys: readonly string[]): void {
    for (const key of keys) this.#warnIfLate(key);
  }

  #warnIfLate(key: string): void {
    // An added step leads to the call that it has passed. The loser of a race does not.
    const isLate = this.#passed.delete(key) && Date.now() - this.#lastOutcomeMs > TOGETHER_MS;
    if (!(isLate || this.#skipped.has(key)) || this.#hasWarnedOfLateCall) return;
    this.#hasWarnedOfLateCall = true;
    const name = JSON.stringify(this.#store.nameOf(key));
    const said = `the handler has called ${name} after later steps`;
    const advice = 'unless you have added or moved a step, check the job';
    this.#warn(`${said}, so a race may have another winner; ${advice}`);
  }

  noteReturn(): void {
    this.#hasReturned = true;
  }

  /**
   * The added steps may have answered the error, so no later run waits for them. The last step
   * stays a rival: an alert in a `catch` cannot be told from the winner of a race.
   */
  noteThrow(): Promise<unknown> {
    return this.#change([...this.#passed.values()].flat(), () => ({ isOptional: true }));
  }

  /**
   * If the first outcome has a gap, an added step comes first, because the handler may make the
   * missing calls after it.
   */
  choose(asked: Iterable<Gap>): Gap | null {
    let first: Gap | null = null;
    for (const gap of asked) {
      const { key, outcome, missing, startedMs } = gap;
      if (first === null) {
        const calls = this.#hasReturned ? [] : this.#store.history.uncalledDuring(key, startedMs);
        first = { ...gap, missing: new Map([...missing, ...calls]) };
        if (first.missing.size === 0) break;
        continue;
      }
      const row = outcome.stored ?? this.#store.get(key);
      const isAhead = (other: StoredCall): boolean =>
        isAddedBefore(row, other) && endOf(other) <= startedMs;
      // Without `openCalls`, a rival of the first outcome can look like an added step.
      const isLater = Number(row?.seenPosition) > (first.outcome.stored?.seenPosition ?? 0);
      const mayPass = missing.size > 0 && (isLater || this.#isDeclared);
      if (mayPass && [...missing.values()].every(isAhead)) return gap;
    }
    return first;
  }

  /** A replay holds back all waits, except an added one, after which its missing calls may come. */
  waitsThatMayEnd(): (isEvent: boolean, name: string) => boolean {
    const store = this.#store;
    if (!this.isWaiting) return () => !store.order.isReplaying;
    const lastMs = lastEndOf(store.order.gap);
    return (isEvent, name) => {
      const row = isEvent
        ? store.row('waits', name)
        : (store.row('steps', name) ?? store.row('retries', name));
      return row !== null && row.atMs > lastMs;
    };
  }

  waitAt(gap: Gap): void {
    if (this.#wait?.key === gap.key) {
      if (this.#isAtRest && this.#limitOf(gap) === 0) this.#look();
      return;
    }
    this.#endWait();
    const { clock, options } = this.#call.context;
    const { name, waitedMs = 0 } = this.#store.get(gap.key)?.missing ?? {};
    this.#longestMs = Math.max(this.#longestMs, waitedMs);
    // A removed step of a loop must not cost a second in each round.
    const isKnown = this.#paidMs !== null && this.#limitOf(gap) === 0;
    const look = (): void => this.#look();
    this.#wait = {
      key: gap.key,
      sinceMs: clock.nowMs(),
      beforeMs: name === this.#firstNameIn(gap) ? waitedMs : 0,
      timer: clock.setTimer(isKnown ? 0 : FIRST_WAIT_MS, look),
      forgetStop: onAbort(options.signal, () => this.#isAtRest && clock.defer(look)),
    };
  }

  goOn(): Promise<void> | null {
    this.#endWait();
    this.#lastOutcomeMs = Date.now();
    return this.#isAtRest ? this.#resume().catch(this.#call.interrupt) : null;
  }

  async #resume(): Promise<void> {
    const { slot, resumption, stop, restartTimer } = this.#call;
    this.#setAtRest(false);
    resumption.note('replay');
    await Promise.all([slot.endGap(), resumption.goOn({ next: 'work', signal: stop.signal })]);
    if (resumption.mustEnd && !this.#isInStep && !this.#hasReturned) this.#rerun();
    // The wait must not use up the handler's `timeoutMs`.
    else restartTimer();
  }

  clearMark(key: string): Promise<unknown> | null {
    return this.#marked.delete(key) ? this.#change([key], () => ({ missing: undefined })) : null;
  }

  #endWait(): void {
    this.#wait?.timer.cancel();
    this.#wait?.forgetStop();
    this.#wait = null;
  }

  close(): void {
    this.#endWait();
    this.#setAtRest(false);
  }

  #look(): void {
    const { order } = this.#store;
    const [wait, gap] = [this.#wait, order.gap];
    if (wait === null) return;
    wait.timer.cancel();
    if (gap?.key !== wait.key) {
      this.#endWait();
      return order.deliverSoon();
    }
    const { context, activity, slot, restartTimer } = this.#call;
    const { clock, options } = context;
    const spentMs = Math.ceil(clock.nowMs() - wait.sinceMs);
    const missing = { name: this.#firstNameIn(gap), waitedMs: wait.beforeMs + spentMs };
    const restMs = this.#limitOf(gap) - missing.waitedMs;
    if (restMs <= 0) return this.#holdDuring(this.#giveUp(gap));

    const isBusy = activity.runningAttempts.length > 0;
    const isStopping = options.signal?.aborted === true;
    // A short wait must not replace the time that the same outcome has waited for a later call.
    const shownMs = this.#store.get(gap.key)?.missing?.waitedMs;
    if (shownMs === undefined || missing.waitedMs > shownMs + (isBusy ? RIVAL_WAIT_MS : 0)) {
      if ((shownMs ?? 0) < RIVAL_WAIT_MS && missing.waitedMs >= RIVAL_WAIT_MS)
        this.#warnOfWait(missing.name);
      this.#marked.add(gap.key);
      void this.#change([gap.key], () => ({ missing }));
    }
    // An `await` that hangs may succeed in another run.
    const isInStep = this.#isInStep;
    if (!isInStep && (isStopping || spentMs >= this.#longestMs + RIVAL_WAIT_MS))
      return this.#holdDuring(this.#writes.then(() => this.#rerun()));
    if (!isBusy) {
      this.#setAtRest(true);
      slot.beginGap(isInStep);
      restartTimer();
    }
    const pauseMs = isBusy ? FIRST_WAIT_MS : RIVAL_WAIT_MS - (spentMs % RIVAL_WAIT_MS);
    wait.timer = clock.setTimer(Math.min(pauseMs, restMs), () => this.#look());
  }

  /** The end of the run would abandon such a step, and never release a permit around it. */
  get #isInStep(): boolean {
    const isAsked = this.#store.order.askedKeys.some((key) => !this.#isWait(key));
    return isAsked || this.#call.activity.runningAttempts.length > 0;
  }

  #holdDuring(task: Promise<unknown>): void {
    this.#endWait();
    this.#store.order.holdDuring(task);
  }

  #rerun(): void {
    this.#call.interrupt(new Postponement(Date.now()));
  }

  /** The keys of the missing calls that get more than the first wait. */
  #awaitedIn(gap: Gap): string[] {
    const { startedMs, missing } = gap;
    // Revisions order rows without positions, so a write would move such an outcome.
    if (this.#hasReturned || !this.#store.order.hasPositions) return [];
    const own = this.#isDeclared ? this.#store.get(gap.key) : null;
    // Without `isAdded`, any call may be an added one.
    const precedes = (row: StoredCall): boolean =>
      own?.isAdded !== undefined && !isAddedBefore(own, row);
    const isParallel = !this.#isDeclared && this.#store.history.hasOtherBranch(gap);
    return [...missing].flatMap(([key, row]) => {
      const isRival = isParallel || precedes(row) || endOf(row) > startedMs;
      return isRival && !this.#store.history.isUndone(row, startedMs) ? key : [];
    });
  }

  #firstNameIn(gap: Gap): string {
    return this.#store.nameOf(this.#awaitedIn(gap)[0] ?? '');
  }

  #limitOf(gap: Gap): number {
    const awaited = this.#awaitedIn(gap);
    if (awaited.length === 0) return 0;
    if (this.#isDeclared) return this.#mayFollowAddedCall(gap) ? NEVER_MS : LONG_WAIT_MS;
    const { history } = this.#store;
    const hasDeadline = [...history.openKeys].some((key) => this.#isWait(key));
    // Calls that began together had no slow `await` between them.
    const isTogether = ([key, row]: [string, StoredCall]): boolean =>
      !awaited.includes(key) || Math.abs(startOf(row) - gap.startedMs) <= TOGETHER_MS;
    if (![...gap.missing].every(isTogether)) return hasDeadline ? LONG_WAIT_MS : RIVAL_WAIT_MS;
    // The waiting step may hold a permit, which other jobs need within their `timeoutMs`.
    const { timeoutMs = NEVER_MS } = this.#call.context.options;
    const limitMs = hasDeadline ? LONG_WAIT_MS : Math.min(RIVAL_WAIT_MS, timeoutMs / 2);
    // A loop pays once, and a `Promise.all` has no winner.
    return limitMs <= (this.#paidMs ?? 0) || history.wasJoined(gap) ? 0 : limitMs;
  }

  /** True while an added call is open, after which the handler may make a missing one. */
  #mayFollowAddedCall(gap: Gap): boolean {
    const store = this.#store;
    const lastMs = lastEndOf(gap);
    return [...store.history.openKeys].some((key) => {
      const row = store.get(key) ?? store.get(store.keyOf('retries', this.#store.nameOf(key)));
      if (row === null) return true;
      // The row of a child has no `isAdded`.
      return row.position === undefined && row.isAdded !== false && row.atMs > lastMs;
    });
  }

  /** Fails the job, or lets it go on without the missing calls. Never rejects. */
  async #giveUp(gap: Gap): Promise<void> {
    const awaited = this.#awaitedIn(gap);
    const limitMs = this.#limitOf(gap);
    const name = JSON.stringify(this.#firstNameIn(gap));
    const time = limitMs < RIVAL_WAIT_MS ? `${limitMs} ms` : `${limitMs / 60_000} minutes`;
    const said = `the handler has not called ${name} for ${time}`;
    if (awaited.length > 0 && this.#isDeclared) {
      await this.clearMark(gap.key);
      const advice =
        'If that step is gone or now comes later, add it to removedSteps. If a slow await, a ' +
        'changing condition or a shared permit stands before it, move that code into a step. ' +
        `Then retry the job. To avoid this error, ${CURE}`;
      return this.#call.interrupt(
        new KvError('INVALID_ARGUMENT', `${this.#what}: ${said}. ${advice}`),
      );
    }
    this.#paidMs = Math.max(this.#paidMs ?? 0, limitMs);
    const { order, history } = this.#store;
    const own = this.#store.get(gap.key);
    const later = [...gap.missing].filter(([, row]) => !this.#store.history.isUndone(row));
    const isAdded = this.#isDeclared || later.every(([, row]) => isAddedBefore(own, row));
    const [passed = '', passedRow] = later[0] ?? [];
    // After a throw, the next run needs the stored order.
    const next = this.#hasReturned ? undefined : passedRow?.position;
    if (isAdded && awaited.length === 0 && next !== undefined && order.hasPositions) {
      const position = order.insert(gap, next);
      const lone = history.openKeys.size === 1 ? [gap.key] : [];
      this.#passed.set(passed, [...(this.#passed.get(passed) ?? []), ...lone]);
      // The time that other outcomes have waited for the added call does not count.
      if (this.#isDeclared) for (const key of this.#marked) void this.clearMark(key);
      return void (await this.#change([gap.key], () => ({ position })));
    }
    const passedOver = later.map(([key]) => key);
    if (!this.#hasReturned) for (const key of passedOver) this.#skipped.add(key);
    history.forget([...awaited, ...passedOver]);
    order.passOver(gap, [...awaited, ...passedOver]);
    if (limitMs > 0) this.#warn(`${said}, so the job goes on without that step`);
    // From now on, each run delivers the rivals after the waiting call.
    const position = (own?.position ?? 0) + 0.5;
    await this.#change(awaited, (row) => ({
      ...(row.position !== undefined && { position: Math.max(position, row.position) }),
      isOptional: true,
      isSkipped: true,
    }));
  }

  /** A run that waits for a call must not look stalled to its worker. */
  #setAtRest(isAtRest: boolean): void {
    if (this.#isAtRest !== isAtRest) this.#call.stalls.count('handlers', isAtRest ? -1 : 1);
    this.#isAtRest = isAtRest;
  }

  #change(
    keys: readonly string[],
    fieldsOf: (row: StoredCall) => Partial<StoredCall>,
  ): Promise<unknown> {
    const write = (key: string) => {
      const row = this.#store.get(key);
      return row && this.#store.put({ [key]: { ...row, ...fieldsOf(row) } });
    };
    this.#writes = this.#writes
      .then(() => Promise.all(keys.map(write)))
      .catch(this.#call.interrupt);
    return this.#writes;
  }

  #warnOfWait(name: string): void {
    const said = `the job has waited two minutes for its handler to call ${JSON.stringify(name)}`;
    this.#warn(`${said}; if that step is gone, add it to removedSteps`);
  }

  #warn(said: string): void {
    warnOfReplay(this.#call, `${said}; to avoid this, ${CURE}`);
  }

  get #what(): string {
    return `${this.#call.context.keys.what}: job ${JSON.stringify(this.#call.taken.job.id)}`;
  }

  /** True for a sleep or a call of `waitFor`. */
  #isWait(key: string): boolean {
    return this.#store.get(key)?.dueMs !== undefined;
  }
}

/** True if a replay has first made this call, and had not got the other one's outcome by then. */
function isAddedBefore(row: StoredCall | null, other: StoredCall): boolean {
  return row?.isAdded === true && Number(row.seenPosition) < Number(other.position);
}
