import { endOf, rankingOf, type Section, type StoredCall, startOf } from '../format/index.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { TOGETHER_MS } from '../records/timeline.ts';
import type { HandlerScheduler } from '../run/handler-scheduler.ts';
import type { CheckpointStore } from './checkpoint-store.ts';

/** A row names so many open steps. A race has few branches, and a `Promise.all` may have many. */
const OPEN_CALLS_MAX = 4;

/** A call whose outcome waits for earlier ones. */
export interface Gap {
  readonly key: string;
  readonly startedMs: number;
  readonly outcome: Undelivered;
  /** The rows of the earlier outcomes and calls, by key. */
  readonly missing: ReadonlyMap<string, StoredCall>;
}

/** An outcome that the handler has not seen in this run. */
interface Undelivered {
  /** Null for an outcome of this run. */
  stored: StoredCall | null;
  position: number;
  /** Null while the outcome is being written, or while the handler has not asked for it. */
  asked: { readonly startedMs: number; readonly deliver: () => void } | null;
}

/**
 * Gives a handler its outcomes in the same order in each run, so that a race has the same winner.
 * An outcome takes its position before it is written. It waits for all earlier ones.
 */
export class OutcomeOrder {
  /** False if revisions order the job's rows. */
  hasPositions = true;
  /** The keys of this run's calls that lack their outcome. */
  readonly openKeys = new Set<string>();
  readonly #store: CheckpointStore;
  /** The start of each call that has no outcome yet, by key. */
  readonly #openSinceMs = new Map<string, number>();
  readonly #scheduler: HandlerScheduler;
  /** By key, in the order of delivery. */
  #undelivered = new Map<string, Undelivered>();
  /** When the stored outcomes that the handler has got came about. */
  readonly #replayedEndsMs: number[] = [];
  #position = 0;
  /** The highest position that earlier runs have stored. */
  #loadedPosition = 0;
  /** The highest position that the handler has got. */
  #deliveredPosition = 0;
  /** Each later outcome has led directly to the next call, so none was in another branch. */
  #branchPosition = 0;
  #replayed = 0;
  /** The handler has asked for these outcomes, but their values are still being read. */
  readonly #reading = new Set<string>();
  /** The keys of this run's calls, with their `seenPosition`. */
  readonly #called = new Map<string, number>();
  /** The rows of stored calls that this run has not made yet. */
  readonly #uncalled = new Map<string, StoredCall>();
  /** The starts of the steps that stored rows name in `openCalls`. */
  readonly #cutSinceMs = new Map<string, number>();
  #isHeld = false;
  /** True during the turn in which the handler gets an outcome. */
  #isDelivering = false;
  readonly #onReplayed: (() => void)[] = [];

  constructor(scheduler: HandlerScheduler, store: CheckpointStore) {
    this.#scheduler = scheduler;
    this.#store = store;
  }

  /** True while the handler waits for the outcomes of earlier runs. */
  get isReplaying(): boolean {
    const isAtGap = this.#store.missing.isWaiting || this.#isHeld;
    return this.#replayed > 0 || this.#reading.size > 0 || isAtGap;
  }

  /** Null unless the next outcome waits for a call that the handler has not made. */
  get gap(): Gap | null {
    const next = this.#next();
    return next !== null && next.missing.size > 0 ? next : null;
  }

  /** A replay holds back all waits, except an added one, after which its missing calls may come. */
  waitsThatMayEnd(): (isEvent: boolean, name: string) => boolean {
    if (!this.#store.missing.isWaiting) return () => !this.isReplaying;
    const lastMs = lastEndOf(this.gap);
    const rowOf = (section: Section, name: string) =>
      this.#store.get(this.#store.keyOf(section, name));
    return (isEvent, name) => {
      const row = isEvent ? rowOf('waits', name) : (rowOf('steps', name) ?? rowOf('retries', name));
      return row !== null && row.atMs > lastMs;
    };
  }

  /** The keys of the outcomes that the handler has asked for, but not got. */
  get askedKeys(): string[] {
    return [...this.#undelivered].flatMap(([key, { asked }]) => (asked === null ? [] : key));
  }

  load(rows: { key: string; modRevision: number; stored: StoredCall }[]): void {
    const { hasPositions, compare } = rankingOf(rows);
    this.hasPositions = hasPositions;
    for (const { key, stored } of rows.sort(compare)) {
      const { position = 0, isOptional } = stored;
      this.#undelivered.set(key, { stored, position, asked: null });
      this.#position = Math.max(this.#position, Math.ceil(position));
      if (isOptional !== true) this.#loadedPosition = position;
    }
  }

  /** The result tells the end of the first stored outcome that the handler gets from now on. */
  nextReplayedEnd(): () => number | undefined {
    const at = this.#replayedEndsMs.length;
    return () => this.#replayedEndsMs[at];
  }

  /** Call it for each stored row, in the order of the keys. */
  noteRow(key: string, row: StoredCall): void {
    if (this.#called.has(key)) this.#store.missing.noteCall(key);
    else if ((row.isOptional ?? row.isSkipped) === undefined && !('outer' in row))
      this.#uncalled.set(key, row);
    // A step's outcome stands for its attempts, whose row comes first.
    const steps = this.#store.keyOf('steps', '');
    if (key.startsWith(steps))
      this.#uncalled.delete(this.#store.keyOf('retries', key.slice(steps.length)));
    for (const [name, ms] of Object.entries(row.openCalls ?? {}))
      this.#cutSinceMs.set(steps + name, this.firstStartOf(steps + name, { atMs: ms }));
  }

  /** Call it for each call of the handler, also after the end of its run. */
  noteCall(section: 'steps' | 'waits', name: string): void {
    this.openKeys.add(this.#store.keyOf(section, name));
    if (!this.#isDelivering) this.#branchPosition = this.#deliveredPosition;
    for (const part of section === 'steps' ? ([section, 'retries'] as const) : [section]) {
      const key = this.#store.keyOf(part, name);
      this.#called.set(key, this.#deliveredPosition);
      this.#store.missing.noteCall(key);
      if (this.#uncalled.delete(key) && this.#store.missing.isWaiting) this.deliverSoon();
    }
  }

  /** The row of a call as it is stored. */
  withContext(key: string, row: StoredCall): StoredCall {
    // A finished call keeps the context of its own run.
    if (row.isOptional || this.#store.get(key)?.position !== undefined) return row;
    const seenPosition = this.#called.get(key);
    const isAdded = seenPosition === undefined ? undefined : seenPosition < this.#loadedPosition;
    const seen = row.seenPosition === undefined ? { ...row, seenPosition, isAdded } : row;
    const open = this.#unstoredCalls(key);
    if (open.length === 0) return seen;
    return { ...seen, openCalls: { ...row.openCalls, ...Object.fromEntries(open) } };
  }

  /** A step has no row during its first attempt. After a crash, it would look like a new step. */
  #unstoredCalls(own: string): [name: string, sinceMs: number][] {
    const steps = this.#store.keyOf('steps', '');
    return [...this.#openSinceMs]
      .filter(([key]) => key !== own && key.startsWith(steps) && !this.#store.rows.has(key))
      .slice(0, OPEN_CALLS_MAX)
      .map(([key, sinceMs]) => [key.slice(steps.length), sinceMs]);
  }

  /** The start of a call, also if an earlier run has begun it and stored nothing. */
  firstStartOf(key: string, row: StoredCall): number {
    return Math.min(startOf(row), this.#cutSinceMs.get(key) ?? Number.POSITIVE_INFINITY);
  }

  /** True if all outcomes since the first call of this wait are new, and have led to this call. */
  followsNewOutcomes({ seenPosition = -1 }: StoredCall): boolean {
    const hasNoRival = seenPosition >= Math.max(this.#loadedPosition, this.#branchPosition);
    return hasNoRival && seenPosition < this.#deliveredPosition;
  }

  /** The calls that began while this one was open, and that this run has not made yet. */
  uncalledDuring(key: string, startedMs: number): [string, StoredCall][] {
    const { missing } = this.#store;
    const row = this.#uncalled.size === 0 || missing.hasReturned ? null : this.#store.get(key);
    if (row?.position === undefined) return [];
    // A skip has moved the row past calls that had waited for it.
    const position = row.isSkipped ? Math.floor(row.position) : row.position;
    const fromMs = startedMs + (row.dueMs === undefined ? TOGETHER_MS : 0);
    return [...this.#uncalled].filter(([, call]) => {
      // Times cannot tell if the call began during the outcome's write, or by another clock.
      const isEarlier =
        call.seenPosition === undefined
          ? startOf(call) < endOf(row) - TOGETHER_MS
          : call.seenPosition < position;
      return fromMs < startOf(call) && isEarlier && !missing.isUndone(call, startedMs);
    });
  }

  /** True if the missing outcomes led to a call that was still open when the waiting one began. */
  hasOtherBranch(gap: Gap): boolean {
    if (this.#store.get(gap.key)?.isAdded === true) return false;
    const fromMs = lastEndOf(gap) - TOGETHER_MS;
    return [...this.#uncalled.values()].some((call) => {
      const wasOpen = call.position === undefined || endOf(call) > gap.startedMs;
      return wasOpen && fromMs <= startOf(call) && startOf(call) < gap.startedMs - TOGETHER_MS;
    });
  }

  /** True if the next call has followed the waiting step. After a race, it follows the winner. */
  wasJoined(gap: Gap): boolean {
    const row = this.#store.get(gap.key);
    if (row === null || row.dueMs !== undefined) return false;
    const pauseMsMax = (row.atMs - lastEndOf(gap) - TOGETHER_MS) / 2;
    const pausesMs = Array.from(this.#uncalled.values(), (call) => startOf(call) - row.atMs);
    return pausesMs.some((ms) => ms >= 0 && ms < pauseMsMax);
  }

  noteStart(key: string): void {
    this.#openSinceMs.set(key, Date.now());
  }

  /** A step's end follows the start of each open call, so that a replay sees their overlap. */
  endMsOf(key: string): number {
    const nowMs = Date.now();
    for (const [other, sinceMs] of this.#openSinceMs)
      if (other !== key && sinceMs === nowMs) return nowMs + 1;
    return nowMs;
  }

  /** Returns the position of a new outcome. Call `deliver` or `release` after its write. */
  reserve(key: string): number {
    this.#undelivered.set(key, { stored: null, position: ++this.#position, asked: null });
    return this.#position;
  }

  /** Later outcomes wait until `deliver` is called for this one. */
  noteReading(key: string): void {
    this.#reading.add(key);
  }

  release(key: string): void {
    if (this.#undelivered.delete(key)) this.deliverSoon();
  }

  /** Resolves when the handler may see the outcome of work that began at this wall time. */
  deliver(key: string, startedMs: number): Promise<void> {
    this.#openSinceMs.delete(key);
    this.#reading.delete(key);
    return new Promise((deliver) => {
      const { stored = null, position = 0 } = this.#undelivered.get(key) ?? {};
      if (stored !== null) this.#replayed++;
      this.#undelivered.set(key, { stored, position, asked: { startedMs, deliver } });
      this.deliverSoon();
    });
  }

  /** Ends all waiting, because the run is over. */
  close(): void {
    this.#store.missing.close();
    for (const resolve of this.#onReplayed.splice(0)) resolve();
    for (const { asked } of this.#undelivered.values()) asked?.deliver();
    this.#undelivered.clear();
  }

  /** Resolves when the handler has got all stored outcomes that it asks for, or the run is over. */
  async untilReplayed(): Promise<void> {
    if (this.isReplaying && this.#undelivered.size > 0)
      await new Promise<void>((resolve) => this.#onReplayed.push(resolve));
  }

  deliverSoon(): void {
    void this.#scheduler.turn().then(() => this.#deliverNext());
  }

  /**
   * The first outcome that the handler has asked for; null if a write precedes it. If that outcome
   * has a gap, an added step comes first, because the handler may make the missing calls after it.
   */
  #next(): Gap | null {
    const missing = new Map<string, StoredCall>();
    let first: Gap | null = null;
    for (const [key, outcome] of this.#undelivered) {
      const { stored, asked } = outcome;
      if (asked === null) {
        if (stored === null || this.#reading.has(key)) break;
        if (stored.position !== undefined && stored.isOptional !== true) missing.set(key, stored);
      } else if (first === null) {
        const calls = this.uncalledDuring(key, asked.startedMs);
        first = { key, outcome, missing: new Map([...missing, ...calls]), ...asked };
        if (first.missing.size === 0) break;
      } else {
        const row = stored ?? this.#store.get(key);
        const isAhead = (other: StoredCall): boolean =>
          isAddedBefore(row, other) && endOf(other) <= asked.startedMs;
        // Without `openCalls`, a rival of the first outcome can look like an added step.
        const isLater = Number(row?.seenPosition) > (first.outcome.stored?.seenPosition ?? 0);
        const mayPass = missing.size > 0 && (isLater || this.#store.missing.isDeclared);
        if (mayPass && [...missing.values()].every(isAhead))
          return { key, outcome, missing, ...asked };
      }
    }
    return first;
  }

  #deliverNext(): void {
    this.#isDelivering = false;
    if (!this.isReplaying) for (const resolve of this.#onReplayed.splice(0)) resolve();
    const next = this.#isHeld ? null : this.#next();
    if (next === null) return;
    if (next.missing.size > 0) return this.#store.missing.waitAt(next);
    const slot = this.#store.missing.goOn();
    if (slot !== null) return this.holdDuring(slot);
    const { stored, position, asked } = next.outcome;
    if (stored !== null) {
      this.#replayed--;
      this.#replayedEndsMs.push(endOf(stored));
    }
    if (this.#called.get(next.key) !== this.#deliveredPosition)
      this.#branchPosition = this.#deliveredPosition;
    this.#deliveredPosition = Math.max(this.#deliveredPosition, position);
    this.openKeys.delete(next.key);
    this.release(next.key);
    this.#isDelivering = true;
    asked?.deliver();
  }

  /** Ends the wait at a gap, and delivers nothing until the task has ended. It must not reject. */
  holdDuring(task: Promise<unknown>): void {
    this.#store.missing.endWait();
    this.#isHeld = true;
    void task.then(() => {
      this.#isHeld = false;
      this.deliverSoon();
    });
  }

  /** Lets the outcome of an added step come next, and returns its position before `next`. */
  insert({ key, outcome }: Gap, next: number): number {
    const last = this.#deliveredPosition < next ? this.#deliveredPosition : Math.ceil(next) - 1;
    // A loop may add further steps here.
    outcome.position = last + (next - last) / QUEUE_LIMITS.checkpointsMax;
    this.#undelivered = new Map([[key, outcome], ...this.#undelivered]);
    return outcome.position;
  }

  /**
   * Moves the missing outcomes behind the waiting call. They still precede all later outcomes,
   * because the handler may ask for them after a `retry`. No outcome waits for a dropped one.
   */
  passOver({ key: waiting, missing }: Gap, dropped: readonly string[]): void {
    for (const key of dropped) {
      this.#uncalled.delete(key);
      const outcome = this.#undelivered.get(key);
      if (outcome?.stored) outcome.stored = { ...outcome.stored, isOptional: true };
    }
    const all = [...this.#undelivered];
    const earlier = all.slice(0, all.findIndex(([key]) => key === waiting) + 1);
    this.#undelivered = new Map([...earlier.filter(([key]) => !missing.has(key)), ...all]);
  }
}

/** True if a replay has first made this call, and had not got the other one's outcome by then. */
export function isAddedBefore(row: StoredCall | null, other: StoredCall): boolean {
  return row?.isAdded === true && Number(row.seenPosition) < Number(other.position);
}

/** The end of the last missing outcome. */
export function lastEndOf(gap: Gap | null): number {
  return Math.max(...Array.from(gap?.missing.values() ?? [], endOf));
}
