import { API_LIMITS } from '../../../api/index.ts';
import type { Entry, TxnRequest, WatchEvent } from '../../../client/index.ts';
import { onAbort } from '../../../io/index.ts';
import { lostError, withoutTimeout } from '../../holding.ts';
import { keysLeftBy, revisionOf, untilChange } from '../changes.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { makeReady, type WorkerContext, write } from './context.ts';
import { Allowance, RaceBackoff, type Rate } from './rate.ts';

interface Listener {
  /** Ends all waiting. */
  readonly draining: AbortSignal;
  /** `mayHaveJobs` has become true. */
  readonly onJobs: () => void;
  readonly onError: (error: unknown) => void;
}

type ReadyCount = { readonly count: number; readonly revision: number };

/** Takes jobs for one worker. It watches an empty queue, because an empty take costs a sync. */
export class JobFetcher {
  mayHaveJobs = true;
  /** The last take got as many jobs as it could. */
  hasBacklog = false;
  readonly #backoff = new RaceBackoff();
  readonly #context: WorkerContext;
  readonly #listener: Listener;
  /** The last revision at which no job was ready. */
  #emptyAt = 0;
  /** The last revision at which the watch saw a ready job. */
  #readyAt = 0;
  #watch: AbortController | null = null;

  constructor(context: WorkerContext, listener: Listener) {
    this.#context = context;
    this.#listener = listener;
    onAbort(listener.draining, () => this.#stopWatching());
  }

  /** Allows a take before the watch reports a job. */
  expectJobs(): void {
    this.mayHaveJobs = true;
  }

  /**
   * Takes up to `room` jobs, perhaps none. It waits while the queue is paused or at its rate.
   * @throws KvError LEASE_LOST if the worker's key is gone.
   */
  async take(room: number): Promise<readonly Entry[]> {
    const { rate } = this.#context.options;
    const limit = Math.min(room, QUEUE_LIMITS.movedJobsMax);
    if (rate !== undefined) return await this.#takeAtRate(limit, rate);
    const { results, revision } = await write(this.#context, this.#requestFor(limit));
    if (results[0]?.type !== 'move') {
      await this.#unlessDraining(this.#untilResumed());
      return [];
    }
    this.#noteTake(results[0].entries, { limit, revision });
    return results[0].entries;
  }

  #requestFor(limit: number): Required<Omit<TxnRequest, 'failure'>> {
    const { keys, worker } = this.#context;
    return {
      compares: [
        { key: keys.workers + worker, is: 'greater', version: 0 },
        { key: keys.paused, version: 0 },
      ],
      success: [{ move: { prefix: keys.ready }, to: keys.takenBy(worker), limit }],
    };
  }

  #noteTake(entries: readonly Entry[], take: { limit: number; revision: number }): void {
    this.hasBacklog = entries.length === take.limit || mayBeCut(entries);
    if (!this.hasBacklog) return this.#watchAfter(take.revision);
    // The member must not wake this worker instead of one that has room.
    this.#stopWatching();
    this.mayHaveJobs = true;
  }

  async #takeAtRate(room: number, rate: Rate): Promise<readonly Entry[]> {
    const context = this.#context;
    const { keys } = context;
    const plan = await this.#unlessDraining(this.#planTake(rate));
    if (plan === null) return [];
    let { allowance } = plan;
    let booking = allowance.book({ ready: plan.ready, room });
    for (let tries = 0; ; tries++) {
      const { compares, success } = this.#requestFor(booking.jobs);
      const startMs = context.clock.nowMs();
      const { results, revision } = await write(context, {
        compares: [...compares, ...booking.compares],
        success: [...success, booking.step],
        failure: [
          { txn: { compares } },
          { range: keys.rate },
          { range: { prefix: keys.workers }, countOnly: true },
        ],
      });
      const [first, present, workers] = results;
      if (first?.type === 'move') {
        const { entries } = first;
        this.#backoff.reset();
        this.#noteTake(entries, { limit: booking.jobs, revision });
        if (await allowance.confirm(booking, { jobs: entries.length, revision })) return entries;
        await makeReady(context, entries);
        return [];
      }
      const hasLostRace = first?.type === 'txn' && first.succeeded;
      if (!hasLostRace || present?.type !== 'range' || workers?.type !== 'range') {
        await this.#unlessDraining(this.#untilResumed());
        return [];
      }
      allowance = new Allowance(context, rate, present.entries[0] ?? null);
      // Only about as many losers try again as the block can serve.
      const rivals = Math.min(plan.ready, workers.count) - 1;
      const hasChance = context.random() * rivals < allowance.blockTakes;
      const next = hasChance ? allowance.bookFromBlock(booking.jobs) : null;
      if (next === null || tries === QUEUE_LIMITS.rateBlockTriesMax) {
        this.#backoff.noteLoss({ workers: workers.count, takeMs: context.clock.nowMs() - startMs });
        return [];
      }
      booking = next;
    }
  }

  /** Waits until the rate allows a take. Null if no job is ready. */
  async #planTake(rate: Rate): Promise<{ allowance: Allowance; ready: number } | null> {
    const { draining } = this.#listener;
    await this.#backoff.pause(this.#context, draining);
    let ready: ReadyCount | null = await this.#countReady();
    while (ready?.count !== 0) {
      const allowance = await Allowance.next(this.#context, rate, draining);
      if (allowance === null) {
        ready = null;
        await this.#backoff.pause(this.#context, draining);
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
    const { clerk, keys, signal } = this.#context;
    const options = { ...withoutTimeout(signal), countOnly: true };
    const { count, revision } = await clerk.range({ prefix: keys.ready }, options);
    if (count === 0) this.#watchAfter(revision);
    return { count, revision };
  }

  async #untilResumed(): Promise<void> {
    const { clerk, keys, worker } = this.#context;
    const { draining: signal } = this.#listener;
    const [own, { count, revision: after }] = await Promise.all([
      clerk.get(keys.workers + worker, withoutTimeout(signal)),
      clerk.range(keys.paused, withoutTimeout(signal)),
    ]);
    if (own === null) throw lostError(keys.what);
    if (count > 0) await untilChange(clerk, { span: keys.paused, after, signal }, () => true);
  }

  #watchAfter(after: number): void {
    const { clerk, keys } = this.#context;
    const { draining, onJobs, onError } = this.#listener;
    this.#backoff.reset();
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

  /** Null if the worker stopped taking jobs first. */
  #unlessDraining<T>(wait: Promise<T>): Promise<T | null> {
    return wait.catch((error: unknown) => {
      if (this.#listener.draining.aborted) return null;
      throw error;
    });
  }
}

/** A move also ends at a number of bytes, although more jobs are ready. */
function mayBeCut(entries: readonly Entry[]): boolean {
  const bytes = entries.reduce((sum, { key, value }) => sum + Buffer.byteLength(key + value), 0);
  return bytes >= API_LIMITS.pageBytes / 2;
}
