import { API_LIMITS } from '../../api/index.ts';
import type { Condition, Entry, TxnOutcome, TxnRequest, WatchEvent } from '../../client/index.ts';
import { eitherOf } from '../../client/internal.ts';
import { abortable, onAbort, sleepOrThrow } from '../../io/index.ts';
import { lostError } from '../../work/index.ts';
import { CallOrder } from '../producer/call-order.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { keysLeftBy, revisionOf, untilChange } from '../records/changes.ts';
import { RACE_TRIES_MAX } from '../records/writes.ts';
import { accessOf, makeReady, type WorkerContext, write } from '../run/context.ts';
import type { FairTake } from '../run/fair-takes.ts';
import { giveBack, take } from '../transitions/moves.ts';
import type { GlobalLimit, GlobalRoom } from './global-limit.ts';
import { RACE_PAUSE, RateAccount, RateBudget } from './rate.ts';

/*
 * Many workers want the same jobs, and a worker that read a job and then claimed it would often
 * lose. So a *take* is one transaction that moves the first ready keys below the worker's own
 * prefix. The store chooses the keys, so two takes never get the same job. A take succeeds only
 * while the worker's key exists, the queue is not paused, and its settings are unchanged. Limits
 * for all workers add their own conditions.
 *
 * A take that finds fewer jobs than it asked for has seen an empty queue. The worker then watches
 * from that take's revision, so it misses no job, and takes again only after the watch has reported
 * one.
 */

interface Listener {
  /** Ends all waiting. */
  readonly draining: AbortSignal;
  /** `mayHaveJobs` has become true. */
  readonly onJobs: () => void;
  /** `isPaused` has become true. */
  readonly onPaused: () => void;
  readonly onError: (error: unknown) => void;
}

type ReadyCount = { readonly count: number; readonly revision: number };

/** The limits of one take. They belong together, although the settings can change meanwhile. */
interface Terms {
  readonly unchanged: Condition;
  /** Null without `globalConcurrency`. */
  readonly room: GlobalRoom | null;
  readonly fair: FairTake | null;
}

/** Takes jobs for one worker. It watches an empty queue, because an empty take costs a sync. */
export class JobFetcher {
  /** The worker sets it to allow a take before the watch reports a job. */
  mayHaveJobs = true;
  /** The last take got as many jobs as it could. */
  hasBacklog = false;
  /** A take waits for the end of the queue's pause. */
  isPaused = false;
  /** Jobs that were taken while an aborted function had a mark. */
  readonly mayBeHeld = new WeakSet<object>();
  /** Null without a rate. */
  account: RateAccount | null = null;
  /** The losers of a race for the rate spread over this time. Otherwise all would race again. */
  #spreadMs = 0;
  /** Takes and retries wait for the rate in this order, so that neither side always wins. */
  readonly #turns: CallOrder;
  readonly #context: WorkerContext;
  readonly #listener: Listener;
  /** The last revision at which no job was ready. */
  #emptyAt = 0;
  /** The last revision at which the watch saw a ready job. */
  #readyAt = 0;
  #watch: AbortController | null = null;
  /** Ends the waits for limits that no longer hold. */
  #outdated = new AbortController();
  readonly #limit: GlobalLimit;

  constructor(context: WorkerContext, limit: GlobalLimit, listener: Listener) {
    this.#context = context;
    this.#listener = listener;
    this.#limit = limit;
    this.#turns = new CallOrder(context.clock);
    this.useLimits();
    onAbort(listener.draining, () => this.#stopWatching());
  }

  /** Call it after a change of the options `rate` or `globalConcurrency`. */
  useLimits(): void {
    const { rate } = this.#context.options;
    this.account = rate ? new RateAccount(this.#context, rate) : null;
    this.#outdated.abort();
    this.#outdated = new AbortController();
  }

  /**
   * Takes up to `room` jobs, perhaps none. It waits while the queue is paused or at its rate.
   * @throws KvError LEASE_LOST if the worker's key is gone.
   */
  async take(room: number, fair: FairTake | null): Promise<readonly Entry[]> {
    const { options, settings } = this.#context;
    const { draining } = this.#listener;
    const terms = { unchanged: settings.unchanged, room: null, fair };
    const limit = Math.min(fair?.jobs ?? room, MOVED_JOBS_MAX);
    // Null if a condition of the take has failed.
    const entries = await (options.rate || options.globalConcurrency
      ? this.#takeWithinLimits(limit, terms)
      : this.#takeNow(limit, terms));
    if (entries !== null) {
      this.#limit.noteTake();
      return entries;
    }
    this.isPaused = true;
    this.#listener.onPaused();
    await unlessAborted(this.#untilResumed(), draining);
    this.isPaused = false;
    return [];
  }

  /** Waits until the rate allows a start, and counts it. False if the signal has aborted. */
  async bookStart(signal: AbortSignal): Promise<boolean> {
    while (this.account !== null) {
      const { account } = this;
      const either = eitherOf(signal, this.#outdated.signal);
      const booked = this.#turns.run(['rate'], {}, () => account.bookOne(either.signal));
      const wait = unlessAborted(abortable(booked, either.signal), either.signal);
      if ((await wait.finally(either.release)) !== null) break;
      if (signal.aborted) return false;
    }
    return true;
  }

  async #takeNow(limit: number, terms: Terms): Promise<readonly Entry[] | null> {
    return this.#jobsOf(await write(this.#context, this.#requestFor(limit, terms)), limit, terms);
  }

  async #takeWithinLimits(wanted: number, given: Terms): Promise<readonly Entry[] | null> {
    const { account } = this;
    const { globalConcurrency } = this.#context.options;
    const { signal, release } = eitherOf(this.#listener.draining, this.#outdated.signal);
    try {
      let room: GlobalRoom | null = null;
      if (globalConcurrency) {
        room = await unlessAborted(this.#limit.untilRoom(globalConcurrency, signal), signal);
        if (room === null) return [];
      }
      const terms = { ...given, room };
      const limit = Math.min(wanted, room?.jobs ?? wanted);
      const entries = await (account === null
        ? this.#takeNow(limit, terms)
        : this.#turns.run(['rate'], {}, () => this.#takeAtRate(limit, account, terms, signal)));
      room?.settle?.(entries?.length ?? 0);
      return entries;
    } finally {
      release();
    }
  }

  #requestFor(limit: number, { unchanged, room, fair }: Terms): Required<TxnRequest> {
    const { keys, worker } = this.#context;
    const marks = { range: { prefix: keys.stopping }, countOnly: true };
    return {
      compares: [
        { key: keys.workers + worker, is: 'greater', version: 0 },
        { key: keys.paused, version: 0 },
        unchanged,
        ...(room?.conditions ?? []),
      ],
      success: [take(keys, fair?.span ?? { prefix: keys.ready }, worker, limit), marks],
      failure: room === null ? [] : [marks],
    };
  }

  /** Null if the take was refused. */
  #jobsOf(
    { results, revision }: TxnOutcome,
    limit: number,
    { room, fair }: Terms,
  ): readonly Entry[] | null {
    const [moved, marks] = results;
    if (moved?.type !== 'move') {
      const last = results.at(-1);
      if (room !== null && last?.type === 'range' && last.count > 0) this.#limit.noteMarks();
      return null;
    }
    const { entries } = moved;
    if (marks?.type === 'range' && marks.count > 0)
      for (const entry of entries) this.mayBeHeld.add(entry);
    // A take at the cursor says nothing about the front.
    if (fair === null) this.#noteTake(entries, { limit, revision });
    return entries;
  }

  #noteTake(entries: readonly Entry[], take: { limit: number; revision: number }): void {
    this.hasBacklog = entries.length === take.limit || mayBeCut(entries);
    if (!this.hasBacklog) return this.#watchAfter(take.revision);
    // The member must not wake this worker instead of one that has room.
    this.#stopWatching();
    this.mayHaveJobs = true;
  }

  /** Null if the take was refused. */
  async #takeAtRate(
    room: number,
    account: RateAccount,
    terms: Terms,
    signal: AbortSignal,
  ): Promise<readonly Entry[] | null> {
    const context = this.#context;
    const { keys } = context;
    const plan = await unlessAborted(this.#planTake(account, signal), signal);
    if (plan === null) return [];
    let { allowance } = plan;
    let booking = allowance.book({ ready: plan.ready, room });
    for (let tries = 0; ; tries++) {
      const { compares, success, failure } = this.#requestFor(booking.jobs, terms);
      const startMs = context.clock.nowMs();
      const outcome = await write(context, {
        compares: [...compares, ...booking.compares],
        success: [...success, booking.step],
        failure: [
          { txn: { compares } },
          { range: keys.rate },
          { range: { prefix: keys.workers }, countOnly: true },
          ...failure,
        ],
      });
      const { results, revision } = outcome;
      const entries = this.#jobsOf(outcome, booking.jobs, terms);
      const [first, present, workers] = results;
      if (entries !== null) {
        this.#spreadMs = 0;
        account.noteTake(entries, booking);
        if (await allowance.confirm(booking, { jobs: entries.length, revision })) return entries;
        await makeReady(context, giveBack, entries);
        return [];
      }
      const hasLostRace = first?.type === 'txn' && first.succeeded;
      if (!hasLostRace || present?.type !== 'range' || workers?.type !== 'range') return null;
      allowance = new RateBudget(context, account.rate, present.entries[0] ?? null);
      // Only about as many losers try again as the block can serve.
      const rivals = Math.min(plan.ready, workers.count) - 1;
      const hasChance = context.random() * rivals < allowance.blockTakes;
      const next = hasChance ? allowance.bookFromBlock(booking.jobs) : null;
      if (next === null || tries === RACE_TRIES_MAX) {
        // A try is two reads and a write.
        const tryMs = 3 * Math.max(1, context.clock.nowMs() - startMs);
        this.#spreadMs = Math.min((workers.count - 1) * tryMs, RACE_PAUSE.maxMs);
        return [];
      }
      booking = next;
    }
  }

  /** Waits until the rate allows a take. Null if no job is ready. */
  async #planTake(
    account: RateAccount,
    signal: AbortSignal,
  ): Promise<{ allowance: RateBudget; ready: number } | null> {
    const { clock, random } = this.#context;
    const spread = async (): Promise<void> => {
      if (this.#spreadMs > 0) await sleepOrThrow(clock, random() * this.#spreadMs, signal);
    };
    await spread();
    let ready: ReadyCount | null = await this.#countReady();
    while (ready?.count !== 0) {
      const allowance = await account.next(signal);
      if (allowance === null) {
        ready = null;
        await spread();
        continue;
      }
      // A take since the count may have got the counted jobs.
      if (ready === null || ready.revision < allowance.revision) ready = await this.#countReady();
      if (ready.count > 0) return { allowance, ready: ready.count };
    }
    return null;
  }

  /** A rate must not count jobs that are not there. */
  async #countReady(): Promise<ReadyCount> {
    const span = { prefix: this.#context.keys.ready };
    const { count, revision } = await accessOf(this.#context).range(span, { countOnly: true });
    if (count === 0) this.#watchAfter(revision);
    return { count, revision };
  }

  async #untilResumed(): Promise<void> {
    const { clerk, keys, worker, settings } = this.#context;
    const { draining: signal } = this.#listener;
    const queue = accessOf(this.#context, signal);
    const [own, pause] = await Promise.all([
      queue.get(keys.workers + worker),
      queue.range(keys.paused),
      settings.refresh(),
    ]);
    if (own === null) throw lostError(keys.what);
    const after = pause.revision;
    if (pause.count > 0) await untilChange(clerk, { span: keys.paused, after, signal }, () => true);
  }

  #watchAfter(after: number): void {
    const { clerk, keys } = this.#context;
    const { draining, onJobs, onError } = this.#listener;
    this.#spreadMs = 0;
    this.#emptyAt = Math.max(this.#emptyAt, after);
    // The watch's answer can overtake that of an earlier take.
    this.mayHaveJobs = this.#readyAt > this.#emptyAt;
    if (this.mayHaveJobs || this.#watch !== null || draining.aborted) return;
    this.#watch = new AbortController();
    const { signal } = this.#watch;
    const hasJobs = (events: readonly WatchEvent[]): boolean => {
      const news = events.filter((event) => revisionOf([event]) > this.#emptyAt);
      if (keysLeftBy(news).size === 0) return false;
      this.#readyAt = revisionOf(news);
      return true;
    };
    const span = { prefix: keys.ready };
    untilChange(clerk, { span, after, signal, hints: { untilKey: true } }, hasJobs).then(
      () => {
        if (signal.aborted) return;
        this.#watch = null;
        this.mayHaveJobs = true;
        onJobs();
      },
      (error: unknown) => signal.aborted || onError(error),
    );
  }

  #stopWatching(): void {
    this.#watch?.abort();
    this.#watch = null;
  }
}

/** Null if the signal has ended the wait. */
function unlessAborted<T>(wait: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return wait.catch((error: unknown) => (signal.aborted ? null : Promise.reject(error)));
}

/** A move also ends at a number of bytes, although more jobs are ready. */
function mayBeCut(entries: readonly Entry[]): boolean {
  const bytes = entries.reduce((sum, { key, value }) => sum + Buffer.byteLength(key + value), 0);
  return bytes >= API_LIMITS.pageBytes / 2;
}
