import type { Timer } from '../../io/index.ts';
import type { StoredCall } from '../format/index.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import type { Gap, GapPolicy } from './outcome-order.ts';

/*
 * The gaps of a replay with `removedSteps: 'any'`. An outcome waits a second for the stored calls
 * before it, and then goes on without them. That second keeps the order behind a quick `await`.
 * The job stores the new order, so that no later run waits for the same calls:
 *
 * - A stored outcome *skips* the missing ones. They are probably gone, and become optional.
 * - A new outcome, or one in a branch of `race`, *moves* before them. They will probably still
 *   come, and must keep their order. Only the first of them gets the mark `isOverdue`.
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
export class SkippedCalls implements GapPolicy {
  readonly #call: Call;
  readonly #store: CheckpointStore;
  /** `timer` is null once the second has passed. */
  #wait: { readonly key: string; timer: Timer | null } | null = null;
  #waits = 0;
  /** The keys of this run's calls. */
  readonly #called = new Set<string>();
  /** The calls for which this run or an earlier one has waited in vain. */
  readonly #overdue = new Set<string>();
  /** The calls that an outcome outside `race` has skipped, or has moved before. */
  readonly #skipped = new Set<string>();
  readonly #passed = new Set<string>();
  /** The outcomes that this run has moved, each with the first call that it has passed. */
  readonly #movedBefore = new Map<string, string>();
  /** The rows with a mark that their outcome's delivery clears. */
  readonly #marked = new Set<string>();
  #hasReturned = false;
  #hasWarned = false;

  constructor(call: Call, store: CheckpointStore) {
    this.#call = call;
    this.#store = store;
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  noteRow(key: string, row: StoredCall): StoredCall {
    if (row.isOverdue) this.#overdue.add(key);
    if (row.isSkipped) (row.isOptional ? this.#skipped : this.#passed).add(key);
    if (row.isOverdue ?? row.isSkipped ?? row.missing) this.#marked.add(key);
    return row;
  }

  noteCall([key]: readonly [string, ...string[]]): void {
    const followsOutcome = this.#store.order.isDelivering;
    this.#called.add(key);
    // By then, a call of `race` has claimed the promises that it was given.
    void Promise.allSettled([this.#store.loaded]).then(() => this.#warnIfLate(key, followsOutcome));
  }

  /**
   * A `race` that replaces a `Promise.race` must find the old winner by the order. A step that was
   * added to one of its branches goes first, because the missing calls may follow it.
   */
  choose(asked: Iterable<Gap>): Gap | null {
    let first: Gap | null = null;
    for (const gap of asked) {
      if (gap.missing.size === 0 || this.#isAddedToBranch(gap)) return gap;
      first ??= { ...gap, missing: new Map(gap.missing) };
    }
    return first;
  }

  #isAddedToBranch({ key, outcome }: Gap): boolean {
    const { branches } = this.#store;
    if (outcome.stored !== null || !branches.hasNewRace || !branches.mayContain(key)) return false;
    const row = this.#store.get(key);
    return row?.isAdded === true && row.dueMs === undefined;
  }

  waitAt(gap: Gap): void {
    const { order, branches } = this.#store;
    const missing = [...gap.missing.keys()];
    // The handler has made that call, and a write delays its outcome.
    if (missing.some((key) => this.#called.has(key))) return this.close();
    const isInRace = branches.mayContain(gap.key);
    const moves = isInRace || gap.outcome.stored === null;
    const isPaid = missing.slice(0, moves ? 1 : undefined).every((key) => this.#overdue.has(key));
    const isSameWait = this.#wait?.key === gap.key;
    const hasWaited = isSameWait && this.#wait?.timer === null;
    const isKnown = !isInRace && this.#isKnown(gap, hasWaited);
    if (isPaid || isKnown || hasWaited || this.#hasReturned || this.#waits >= WAITS_PER_RUN_MAX) {
      this.close();
      const written = moves && this.#canStore ? this.#move(gap, isInRace) : this.#skip(gap);
      order.holdDuring(written.catch(this.#call.interrupt));
    } else if (!isSameWait) this.#beginWait(gap.key);
  }

  waitsThatMayEnd(): () => boolean {
    return () => !this.#store.order.isReplaying;
  }

  goOn(): null {
    this.close();
    return null;
  }

  clearMark(key: string): Promise<unknown> | null {
    this.#overdue.delete(key);
    if (!this.#marked.delete(key)) return null;
    const cleared = { isOverdue: undefined, isSkipped: undefined, missing: undefined };
    return this.#change(key, cleared).catch(this.#call.interrupt);
  }

  noteReturn(): void {
    this.#hasReturned = true;
  }

  /** A step in `catch` or `finally` is no rival of earlier or later calls. */
  async noteThrow(lastStep: string | null): Promise<void> {
    if (lastStep === null || !this.#store.order.hasPositions) return;
    const passed = this.#movedBefore.get(lastStep);
    await Promise.all([
      this.#change(lastStep, { isOptional: true }),
      passed !== undefined && this.clearMark(passed),
    ]).catch(this.#call.interrupt);
  }

  close(): void {
    this.#wait?.timer?.cancel();
    this.#wait = null;
  }

  /** After a throw, the next run needs the old order. A write would move a row without position. */
  get #canStore(): boolean {
    return !this.#hasReturned && this.#store.order.hasPositions;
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

  #isKnown({ key, missing: [first] }: Gap, hasWaited: boolean): boolean {
    const [known, label, waiting] = [
      this.#knownGaps,
      this.#labelOf(first?.[0] ?? ''),
      this.#labelOf(key),
    ];
    if (hasWaited && known.size >= KNOWN_GAPS_MAX) known.clear();
    if (hasWaited) known.set(label, waiting);
    return known.get(label) === waiting;
  }

  #beginWait(key: string): void {
    const { context, activity, restartTimer } = this.#call;
    this.close();
    const timer = context.clock.setTimer(WAIT_MS, () => {
      this.#wait = { key, timer: null };
      this.#waits++;
      // The wait must not use up the handler's `timeoutMs`.
      if (activity.runningAttempts.length === 0) restartTimer();
      this.#store.order.deliverSoon();
    });
    this.#wait = { key, timer };
  }

  async #skip(gap: Gap): Promise<void> {
    const keys = [...gap.missing.keys()];
    this.#store.order.passOver(gap, keys);
    if (!this.#hasReturned) for (const key of keys) this.#skipped.add(key);
    if (!this.#canStore) return;
    for (const key of keys) this.#marked.add(key);
    await Promise.all(keys.map((key) => this.#change(key, { isOptional: true, isSkipped: true })));
  }

  async #move(gap: Gap, isInRace: boolean): Promise<void> {
    const [[first, row]] = [...gap.missing] as [[string, StoredCall]];
    const position = this.#store.order.insert(gap, Number(row.position));
    const writes = [this.#change(gap.key, { position })];
    if (!this.#overdue.has(first) || !(isInRace || this.#passed.has(first))) {
      this.#overdue.add(first);
      this.#marked.add(first);
      writes.push(this.#change(first, { isOverdue: true, isSkipped: !isInRace || undefined }));
    }
    if (!isInRace) for (const key of gap.missing.keys()) this.#passed.add(key);
    this.#movedBefore.set(gap.key, first);
    await Promise.all(writes);
  }

  async #change(key: string, fields: Partial<StoredCall>): Promise<void> {
    const row = this.#store.get(key);
    if (row !== null) await this.#store.put({ [key]: Object.assign(row, fields) });
  }

  #warnIfLate(key: string, followsOutcome: boolean): void {
    // An added step leads directly to the calls that it has passed. The loser of a race does not.
    if (followsOutcome && this.#passed.has(key)) this.#passed.clear();
    const isLate = this.#skipped.has(key) || this.#passed.has(key);
    if (isLate) this.#knownGaps.delete(this.#labelOf(key));
    if (!isLate || this.#hasWarned || this.#store.branches.mayContain(key)) return;
    this.#hasWarned = true;
    const name = JSON.stringify(this.#store.nameOf(key));
    const said = `the handler has called ${name} after later steps`;
    const advice =
      'That is harmless if the handler has no Promise.race, and usual after a deployment or a ' +
      'rollback. A Promise.race may have another winner now: check the job, and use race';
    warnOfReplay(this.#call, `${said}. ${advice}`);
  }
}

export function warnOfReplay({ context, taken }: Call, said: string): void {
  const kind = { type: 'QuorateWarning', code: 'QUORATE_SKIPPED_STEP' };
  process.emitWarning(`${context.keys.what}: job ${JSON.stringify(taken.job.id)}: ${said}`, kind);
}
