import { KvError } from '../../../api/index.ts';
import type { Scope } from '../../../client/internal.ts';
import { onAbort, setApplicationTimer, type Timer } from '../../../io/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { Postponement } from '../worker/failed-runs.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import { Events } from './events.ts';

/** `backoff` is the pause before a step's next attempt. `held` is a step that must not begin. */
export interface Wait {
  readonly kind: 'sleep' | 'waitFor' | 'backoff' | 'held';
  readonly name: string;
  readonly dueMs: number;
  /** The locks and steps around it. */
  readonly scopes: readonly Scope[];
  /** Further locks that the handler may hold. They keep the run in memory. */
  readonly possibleLocks: readonly Scope[];
}

interface Pending extends Wait {
  /** The run is not suspended before this wall time. */
  readonly staysUntilMs: number;
  readonly wake: () => void;
}

/**
 * Ends the waits of one call of a handler, one at a time. If the handler only waits, this suspends
 * the run. Waits pass in memory while a step runs, because that step may need them.
 */
export class Waits {
  readonly events: Events;
  /** True after the handler has returned or thrown. */
  hasReturned = false;
  /** The wall time since which the handler was idle; null unless this has suspended it. */
  suspendedSinceMs: number | null = null;
  readonly #call: Call;
  readonly #store: CheckpointStore;
  readonly #isBusy: () => boolean;
  readonly #pending = new Set<Pending>();
  readonly #closing = new AbortController();
  readonly #forgetStop: () => void;
  #timer: Timer | undefined;
  #activeMs = Date.now();
  /** The handler may be in an `await` of its own until this wall time. */
  #lingersUntilMs = 0;
  #mustRead = false;
  #isReading = false;
  #isWatching = false;

  constructor(call: Call, store: CheckpointStore, isBusy: () => boolean) {
    this.#call = call;
    this.#store = store;
    this.#isBusy = isBusy;
    this.events = new Events(call, store);
    this.#forgetStop = onAbort(call.context.options.signal, () => this.#lookAfter(0));
  }

  get isStopping(): boolean {
    return this.#call.context.options.signal?.aborted === true;
  }

  /** True if the run stays in memory only for its waits. That time is not the handler's. */
  get isIdle(): boolean {
    return this.#pending.size > 0 && !this.#isBusy();
  }

  /** True if a step's next attempt begins without a suspension. */
  get hasShortBackoff(): boolean {
    return [...this.#pending].some(
      (wait) => wait.kind === 'backoff' && wait.staysUntilMs >= wait.dueMs,
    );
  }

  /** Resolves when the wait or the run is over. */
  until(wait: Wait): Promise<void> {
    return new Promise((wake) => {
      this.#pending.add({ ...wait, staysUntilMs: this.#stayOf(wait), wake });
      this.#mustRead ||= wait.kind === 'waitFor';
      this.noteActivity(false);
    });
  }

  /** `hasEnded`: the handler gets an outcome now. */
  noteActivity(hasEnded: boolean): void {
    this.#activeMs = Date.now();
    if (hasEnded && (this.#pending.size > 0 || this.#isBusy()))
      this.#lingersUntilMs = this.#activeMs + QUEUE_LIMITS.lingerMs;
    this.#lookAfter(0);
  }

  close(): void {
    this.#timer?.cancel();
    this.#forgetStop();
    if (this.#isWatching) this.#closing.abort();
    for (const { wake } of this.#pending) wake();
    this.#pending.clear();
  }

  #stayOf({ kind, dueMs }: Wait): number {
    const [{ clockSkewMs, backoffInMemoryMsMax }, nowMs] = [QUEUE_LIMITS, Date.now()];
    if (kind === 'backoff' && dueMs - nowMs <= backoffInMemoryMsMax) return dueMs;
    // A worker whose clock is ahead would wake the job again at once.
    return this.#call.taken.job.dueMs === dueMs ? nowMs + clockSkewMs : 0;
  }

  #lookAfter(delayMs: number): void {
    if (this.#pending.size === 0) return;
    this.#timer?.cancel();
    const pauseMs = Math.min(Math.max(1, delayMs), QUEUE_LIMITS.clockSkewMs);
    this.#timer = setApplicationTimer(this.#call.context.clock, pauseMs, () => this.#look());
  }

  #look(): void {
    // The end of a read or a replay causes another look.
    if (this.#isReading || this.#store.order.isReplaying) return;
    const waits = [...this.#pending];
    const awaited = waits.flatMap(({ kind, name }) => (kind === 'waitFor' ? name : []));
    const next = this.#nextOf(waits);
    if (next === undefined) return;
    const isEvent = next.kind === 'waitFor';
    const isDue = next.dueMs <= Date.now();
    if (this.#mustRead) void this.#read(awaited, null);
    else if (isEvent ? this.events.get(next.name) !== null : isDue) {
      if (!this.#isBusy()) this.#call.restartTimer();
      this.#pending.delete(next);
      next.wake();
      this.#lookAfter(0);
    } else if (isDue) void this.#read(awaited, next);
    else this.#stayOrSuspend(waits, next, awaited);
  }

  /** Several waits can be over after a time without workers. The earliest one ends first. */
  #nextOf(waits: readonly Pending[]): Pending | undefined {
    let timed: Pending | undefined;
    let first: { wait: Pending; atMs: number; modRevision: number } | undefined;
    const timeOf = (wait: Pending | undefined): number => wait?.dueMs ?? Number.MAX_VALUE;
    for (const wait of waits) {
      const event = wait.kind === 'waitFor' ? this.events.get(wait.name) : null;
      if (event === null || event.isTimeout === true)
        timed = timeOf(wait) < timeOf(timed) ? wait : timed;
      else if (first === undefined || event.modRevision < first.modRevision)
        first = { ...event, wait };
    }
    return first === undefined || timeOf(timed) < Math.min(first.atMs, Date.now())
      ? timed
      : first.wait;
  }

  #stayOrSuspend(waits: readonly Pending[], next: Pending, awaited: string[]): void {
    const nowMs = Date.now();
    const locked = waits.filter(({ scopes }) => scopes.some((scope) => scope.isOpen()));
    const { lingerMs = 0 } = this.#call.taken.job;
    const idleMs = locked.length > 0 ? Math.max(lingerMs, QUEUE_LIMITS.lockedWaitMs) : lingerMs;
    const untilMs = waits.reduce(
      (latest, { staysUntilMs }) => Math.max(latest, staysUntilMs),
      Math.max(this.#lingersUntilMs, idleMs === 0 ? 0 : this.#activeMs + idleMs),
    );
    const mayHoldLock = waits.some(({ possibleLocks }) =>
      possibleLocks.some((lock) => lock.isOpen()),
    );
    const keepsLock =
      locked.some(({ kind }) => kind === 'backoff') || (mayHoldLock && locked.length === 0);
    const mustStay = this.#isBusy() || this.hasReturned || (keepsLock && !this.isStopping);
    const hasMoreWork =
      nowMs < untilMs || locked.length > 0 || waits.some(({ kind }) => kind === 'held');
    if (mustStay || (nowMs < untilMs && !this.isStopping)) {
      if (awaited.length > 0) void this.#watch();
      this.#lookAfter((mustStay ? next.dueMs : Math.min(next.dueMs, untilMs)) - nowMs);
    } else if (this.isStopping && hasMoreWork) {
      this.#call.interrupt(new Postponement(nowMs));
    } else if (locked[0] !== undefined) this.#call.interrupt(this.#lockedError(locked[0]));
    else this.#suspend(next, awaited);
  }

  #suspend({ kind, name, dueMs }: Wait, awaited: string[]): void {
    const fields = {
      sleep: kind === 'sleep' ? name : undefined,
      retryingStep: kind === 'backoff' ? name : undefined,
      waitsFor: awaited.length > 0 ? awaited.slice(0, QUEUE_LIMITS.storedNamesMax) : undefined,
    };
    this.suspendedSinceMs = this.#activeMs;
    this.#call.stalls.noteSuspension();
    this.#call.interrupt(new Postponement(dueMs, { fields, eventsRevision: this.events.revision }));
  }

  #lockedError({ kind, name, scopes }: Wait): KvError {
    const hold = scopes.find((scope) => scope.isOpen())?.what;
    const said = `${kind} ${JSON.stringify(name)} is inside ${hold}`;
    const advice =
      'a suspended job would never release it; wait outside it, or give the jobs a group';
    return new KvError('INVALID_ARGUMENT', `${this.#call.context.keys.what}: ${said}: ${advice}`);
  }

  async #read(names: readonly string[], overdue: Wait | null): Promise<void> {
    this.#mustRead = false;
    this.#isReading = true;
    try {
      if (overdue !== null) await this.events.timeOut(overdue.name, overdue.dueMs);
      await this.events.read(names);
    } catch (error) {
      this.#call.interrupt(error);
    }
    this.#isReading = false;
    this.#lookAfter(0);
  }

  async #watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    await this.events.untilNext(this.#closing.signal).catch(this.#call.interrupt);
    this.#isWatching = false;
    this.#mustRead = true;
    this.#lookAfter(0);
  }
}
