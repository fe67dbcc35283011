import { setTimeout as sleep } from 'node:timers/promises';
import { API_LIMITS, ERRORS, KvError } from '../../api/index.ts';
import type { Entry, Lease } from '../../client/index.ts';
import { onAbort, processName } from '../../io/index.ts';
import { hasCode, isInterruption, whenThereIsRoom } from '../failures.ts';
import { lostError, patiently, release } from '../holding.ts';
import { RECIPE_LIMITS } from '../limits.ts';
import { leavesKey, untilChange } from './changes.ts';
import { QUEUE_LIMITS } from './limits.ts';
import { randomName } from './producer.ts';
import { runJob } from './run.ts';
import { type Shift, write } from './shift.ts';
import { encode, jobOf, orderOf } from './stored.ts';
import { promoteDueJobs, recoverJobs } from './upkeep.ts';

type Worker = Omit<Shift, 'worker' | 'signal'>;

/** See `Queue.work`. */
export async function work(worker: Worker): Promise<void> {
  const { clerk, keys, options } = worker;
  const { signal, leaseTtlMs: ttlMs = RECIPE_LIMITS.leaseTtlMs } = options;
  const isStopped = (): boolean => signal?.aborted === true;
  while (!isStopped()) {
    let lease: Lease | null = null;
    try {
      lease = await whenThereIsRoom(keys.what, signal, () =>
        clerk.lease({ ttlMs, ...patiently(signal) }),
      );
      return await new Crew(worker, lease).work();
    } catch (error) {
      if (isStopped() && (lease === null || hasCode(error, 'CLOSED'))) return;
      if (!isPassing(error)) throw error;
    } finally {
      if (lease !== null) await release(lease);
    }
    await sleep(QUEUE_LIMITS.restartPauseMs);
  }
}

/** After these errors the worker does not know which jobs it holds. A new shift settles that. */
function isPassing(error: unknown): boolean {
  if (!(error instanceof KvError)) return false;
  const { code } = error;
  if (code === 'CLOSED' || code === 'CLUSTER_REPLACED') return false;
  const { outcome, retry } = ERRORS[code];
  const isTemporary = outcome !== 'notApplied' || retry !== 'never' || code === 'COMPACTED';
  return isTemporary || isInterruption(error, null);
}

/**
 * The handlers of one shift.
 *
 *   taking ──the caller's signal──▶ draining ──all done, or graceMs──▶ gives back the rest
 *      └────────────────┴── the lease is lost, or an error ──▶ others recover its jobs
 */
class Crew {
  readonly #shift: Shift;
  readonly #lease: Lease;
  /** Ends the taking of jobs. */
  readonly #draining = new AbortController();
  /** Ends everything. */
  readonly #ending = new AbortController();
  readonly #running = new Set<Promise<void>>();
  #failure: { readonly error: unknown } | null = null;
  #onRoom = (): void => {};

  constructor(worker: Worker, lease: Lease) {
    this.#shift = { ...worker, worker: randomName(), signal: this.#ending.signal };
    this.#lease = lease;
  }

  async work(): Promise<void> {
    const { keys, options, worker } = this.#shift;
    const { signal: lost, id: lease } = this.#lease;
    let timer: NodeJS.Timeout | undefined;
    const drain = (): void => {
      this.#draining.abort();
      timer = setTimeout(() => this.#end(), options.graceMs ?? QUEUE_LIMITS.graceMs);
    };
    lost.throwIfAborted();
    if (options.signal?.aborted === true) return;
    const forgets = [onAbort(lost, () => this.#fail(lost.reason)), onAbort(options.signal, drain)];
    const value = encode({ holder: processName() });
    const registering = write(this.#shift, {
      success: [{ put: keys.workers + worker, value, lease }],
    });
    await this.#guard(registering);
    const chores = [promoteDueJobs, recoverJobs].map((chore) => this.#guard(chore(this.#shift)));
    await this.#guard(this.#takeJobs());
    await Promise.all(this.#running);
    this.#end();
    await Promise.all(chores);
    clearTimeout(timer);
    for (const forget of forgets) forget();
    if (this.#failure === null) return await this.#giveBack();
    // The jobs are not to blame for an error of the worker, such as a value that it cannot read.
    const { error } = this.#failure;
    if (hasCode(error, 'INVALID_ARGUMENT') || !(error instanceof KvError)) await this.#giveBack();
    throw error;
  }

  async #takeJobs(): Promise<void> {
    const { clerk, keys, options } = this.#shift;
    const { signal } = this.#draining;
    while (!signal.aborted) {
      const room = (options.concurrency ?? 1) - this.#running.size;
      if (room === 0) {
        await new Promise<void>((resolve) => {
          this.#onRoom = resolve;
        });
        // Jobs that end in the same turn share the next command.
        await new Promise((resolve) => process.nextTick(resolve));
        continue;
      }
      const limit = Math.min(room, QUEUE_LIMITS.movedJobsMax);
      const { entries, revision: after } = await this.#take(limit);
      if (signal.aborted) return;
      for (const entry of entries) this.#start(entry);
      if (entries.length === limit || mayBeCut(entries)) continue;
      // An empty move would cost a sync on every member.
      await untilChange(clerk, { span: { prefix: keys.ready }, after, signal }, leavesKey).catch(
        (error: unknown) => {
          if (!signal.aborted) throw error;
        },
      );
    }
  }

  async #take(limit: number): Promise<{ entries: readonly Entry[]; revision: number }> {
    const { keys, worker } = this.#shift;
    const { results, revision } = await write(this.#shift, {
      compares: [{ key: keys.workers + worker, is: 'greater', version: 0 }],
      success: [{ move: { prefix: keys.ready }, to: keys.takenBy(worker), limit }],
    });
    if (results[0]?.type !== 'move') throw lostError(keys.what);
    return { entries: results[0].entries, revision };
  }

  #start(entry: Entry): void {
    const { keys } = this.#shift;
    // An unreadable job goes back, so the error names the key that it will have again.
    const job = jobOf(keys, { key: keys.ready + orderOf(entry.key), value: entry.value });
    const running = this.#guard(runJob(this.#shift, { entry, job })).then(() => {
      this.#running.delete(running);
      this.#onRoom();
    });
    this.#running.add(running);
  }

  /** Returns unfinished jobs without counting an attempt. If this fails, others recover them. */
  async #giveBack(): Promise<void> {
    const { clerk, keys, worker } = this.#shift;
    const span = { prefix: keys.takenBy(worker) };
    const options = { limit: QUEUE_LIMITS.movedJobsMax, timeoutMs: this.#lease.ttlMs };
    try {
      while ((await clerk.move(span, keys.ready, options)).entries.length > 0);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }

  /** Never rejects. The first error ends the shift. */
  #guard(task: Promise<unknown>): Promise<unknown> {
    return task.catch((error: unknown) => this.#fail(error));
  }

  #fail(error: unknown): void {
    // Later errors are only the echo of the end.
    if (this.#ending.signal.aborted) return;
    this.#failure = { error };
    this.#end(error);
  }

  #end(reason: unknown = new DOMException('the worker has stopped', 'AbortError')): void {
    this.#draining.abort();
    this.#ending.abort(reason);
  }
}

/** A move also ends at a number of bytes, although more jobs are ready. */
function mayBeCut(entries: readonly Entry[]): boolean {
  const bytes = entries.reduce((sum, { key, value }) => sum + Buffer.byteLength(key + value), 0);
  return bytes >= API_LIMITS.pageBytes / 2;
}
