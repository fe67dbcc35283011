import { endOf, type StoredAttempts, type StoredCall, startOf } from '../format/index.ts';
import { TOGETHER_MS } from '../records/timeline.ts';
import type { CheckpointStore } from './checkpoint-store.ts';
import type { Gap } from './outcome-order.ts';

/*
 * A part of inferred-races.ts, and frozen like it. It records which calls of a handler have
 * overlapped. Every worker stores these hints, because the next run may be in a worker that needs
 * them. Only the inference reads them.
 */

/** A row names so many open steps. A race has few branches, and a `Promise.all` may have many. */
const OPEN_CALLS_MAX = 4;

/** The calls of this run and of earlier ones. */
export class CallHistory {
  /** The keys of this run's calls that lack their outcome. */
  readonly openKeys = new Set<string>();
  readonly #store: CheckpointStore;
  /** The start of each call that has no outcome yet, by key. */
  readonly #openSinceMs = new Map<string, number>();
  /** Each later outcome has led directly to the next call, so none was in another branch. */
  #branchPosition = 0;
  /** Null if the handler's last outcome was a stored one. */
  #lastNewKey: string | null = null;
  /** The keys of this run's calls, with their `seenPosition`. */
  readonly #called = new Map<string, number>();
  /** The rows of stored calls that this run has not made yet. */
  readonly #uncalled = new Map<string, StoredCall>();
  /** The starts of the steps that stored rows name in `openCalls`. */
  readonly #cutSinceMs = new Map<string, number>();
  /** The times from a step's failure to its `retry`. The handler may not take that branch again. */
  readonly #undone: { fromMs: number; toMs: number }[] = [];

  constructor(store: CheckpointStore) {
    this.#store = store;
  }

  /**
   * The new step whose outcome the handler is getting now, such as an alert in a `catch`. It is
   * null if a call that began with that step or after it is still open, because that may be a race.
   */
  get lastStep(): string | null {
    const key = this.#store.order.isDelivering ? this.#lastNewKey : null;
    if (key === null || this.#store.get(key)?.dueMs !== undefined) return null;
    const since = Number(this.#called.get(key));
    return [...this.openKeys].some((open) => Number(this.#called.get(open)) >= since) ? null : key;
  }

  hasCalled(key: string): boolean {
    return this.#called.has(key);
  }

  /** Call it for each stored row, in the order of the keys. */
  noteRow(key: string, row: StoredCall): void {
    const attempts: StoredAttempts = row;
    const { reopenedMs: toMs, errors = [], failedMs = errors[0]?.atMs ?? row.atMs } = attempts;
    if (toMs !== undefined) this.#undone.push({ fromMs: failedMs, toMs });
    if (!this.#called.has(key) && (row.isOptional ?? row.isSkipped ?? attempts.outer) === undefined)
      this.#uncalled.set(key, row);
    // A step's outcome stands for its attempts, whose row comes first.
    const steps = this.#store.keyOf('steps', '');
    if (key.startsWith(steps))
      this.#uncalled.delete(this.#store.keyOf('retries', key.slice(steps.length)));
    for (const [name, ms] of Object.entries(row.openCalls ?? {}))
      this.#cutSinceMs.set(steps + name, this.firstStartOf(steps + name, { atMs: ms }));
  }

  /** Takes the keys of all rows that a call can have, that of its outcome first. */
  noteCall(keys: readonly [string, ...string[]]): void {
    const { order, gaps } = this.#store;
    this.openKeys.add(keys[0]);
    if (!order.isDelivering) this.#branchPosition = order.deliveredPosition;
    for (const key of keys) {
      this.#called.set(key, order.deliveredPosition);
      if (this.#uncalled.delete(key) && gaps.isWaiting) order.deliverSoon();
    }
  }

  /** The outcome of this call is stored. */
  noteEnd(key: string): void {
    this.#openSinceMs.delete(key);
  }

  /** Call it just before the handler gets this outcome. */
  noteDelivery(key: string, isNew: boolean): void {
    this.#lastNewKey = isNew ? key : null;
    const { deliveredPosition } = this.#store.order;
    if (this.#called.get(key) !== deliveredPosition) this.#branchPosition = deliveredPosition;
    this.openKeys.delete(key);
  }

  /** No outcome waits for these calls any more. */
  forget(keys: readonly string[]): void {
    for (const key of keys) this.#uncalled.delete(key);
  }

  /** True for work such as a refund. But two calls that followed the failure can still race. */
  isUndone(row: StoredCall, waitingSinceMs = Number.NEGATIVE_INFINITY): boolean {
    const hasOverlap = waitingSinceMs < endOf(row);
    return this.#undone.some(({ fromMs, toMs }) => {
      const mayRace = hasOverlap && fromMs <= waitingSinceMs && waitingSinceMs < toMs;
      return fromMs <= startOf(row) && startOf(row) <= toMs && !mayRace;
    });
  }

  /** The row of a call as it is stored. */
  withContext(key: string, row: StoredCall): StoredCall {
    // A finished call keeps the context of its own run.
    if (row.isOptional || this.#store.get(key)?.position !== undefined) return row;
    const seenPosition = this.#called.get(key);
    const { loadedPosition } = this.#store.order;
    const isAdded = seenPosition === undefined ? undefined : seenPosition < loadedPosition;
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
    const { loadedPosition, deliveredPosition } = this.#store.order;
    const hasNoRival = seenPosition >= Math.max(loadedPosition, this.#branchPosition);
    return hasNoRival && seenPosition < deliveredPosition;
  }

  /** The calls that began while this one was open, and that this run has not made yet. */
  uncalledDuring(key: string, startedMs: number): [string, StoredCall][] {
    const row = this.#uncalled.size === 0 ? null : this.#store.get(key);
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
      return fromMs < startOf(call) && isEarlier && !this.isUndone(call, startedMs);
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
}

/** The end of the last missing outcome. */
export function lastEndOf(gap: Gap | null): number {
  return Math.max(...Array.from(gap?.missing.values() ?? [], endOf));
}
