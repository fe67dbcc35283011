import { API_LIMITS } from '../../../api/index.ts';
import type { Condition, Entry, Step, WatchEvent } from '../../../client/index.ts';
import { lostError, withoutTimeout } from '../../holding.ts';
import { leavesKey, untilChange } from '../changes.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { makeReady, type WorkerContext, write } from './context.ts';
import { Allowance } from './rate.ts';

interface Listener {
  /** Ends all waiting. */
  readonly draining: AbortSignal;
  /** `mayHaveJobs` has become true. */
  readonly onJobs: () => void;
  readonly onError: (error: unknown) => void;
}

/** Takes jobs for one worker. It watches an empty queue, because an empty take costs a sync. */
export class JobFetcher {
  mayHaveJobs = true;
  readonly #context: WorkerContext;
  readonly #listener: Listener;
  /** The last revision at which no job was ready. */
  #emptyAt = 0;
  #isWatching = false;

  constructor(context: WorkerContext, listener: Listener) {
    this.#context = context;
    this.#listener = listener;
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
    const context = this.#context;
    const { keys, worker, options } = context;
    let limit = Math.min(room, QUEUE_LIMITS.movedJobsMax);
    const compares: Condition[] = [
      { key: keys.workers + worker, is: 'greater', version: 0 },
      { key: keys.paused, version: 0 },
    ];
    const also: Step[] = [];
    let allowance: Allowance | null = null;
    if (options.rate !== undefined) {
      allowance = await this.#unlessDraining(
        Allowance.next(context, options.rate, this.#listener.draining),
      );
      if (allowance === null) return [];
      limit = await this.#countReady(Math.min(limit, allowance.jobs));
      if (limit === 0) return [];
      compares.push(allowance.condition);
      also.push(allowance.record(limit));
    }
    const move = { move: { prefix: keys.ready }, to: keys.takenBy(worker), limit };
    const { results, revision } = await write(context, { compares, success: [move, ...also] });
    if (results[0]?.type !== 'move') {
      await this.#unlessDraining(this.#untilResumed());
      return [];
    }
    const { entries } = results[0];
    if (entries.length < limit && !mayBeCut(entries)) this.#watchAfter(revision);
    if (allowance === null || (await allowance.confirm({ jobs: entries.length, revision })))
      return entries;
    await makeReady(context, entries);
    return [];
  }

  /** A rate must not count jobs that are not there. */
  async #countReady(limit: number): Promise<number> {
    const { clerk, keys, signal } = this.#context;
    const options = { ...withoutTimeout(signal), keysOnly: true, limit };
    const { entries, revision } = await clerk.range({ prefix: keys.ready }, options);
    if (entries.length === 0) this.#watchAfter(revision);
    return entries.length;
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
    this.mayHaveJobs = false;
    this.#emptyAt = after;
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { clerk, keys } = this.#context;
    const { draining: signal, onJobs, onError } = this.#listener;
    const isNew = (event: WatchEvent): boolean =>
      event.type === 'delete' || event.entry.modRevision > this.#emptyAt;
    const watched = { span: { prefix: keys.ready }, after, signal };
    const arrival = untilChange(clerk, watched, (events) => leavesKey(events.filter(isNew)));
    this.#unlessDraining(arrival).then(() => {
      this.#isWatching = false;
      this.mayHaveJobs = true;
      onJobs();
    }, onError);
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
