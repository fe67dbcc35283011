import type { Clock } from '../../io/index.ts';
import type { Located } from '../format/index.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import type { WorkOptions } from '../run/context.ts';

/*
 * With `prefetch`, a taken job may not have begun, and must then not be blamed for its worker's
 * loss. So such a take is an offer, and the worker accepts only that of a run that lasts.
 */

/** A worker prefetches as many jobs as its handlers have ended in this time. */
const PREFETCH_MS = 100;

/** The most jobs that a worker may hold before it has a handler for them. */
export function prefetchOf({ prefetch = 0 }: WorkOptions): number {
  return prefetch === true ? QUEUE_LIMITS.prefetch : Number(prefetch);
}

/** True if the queue must know of this job's run before it begins, although it was prefetched. */
export function mustBeAccepted({ job, record }: Located): boolean {
  // The job may be killing its workers. Or a later add would replace the data of a begun job.
  return record.takes > (job.takes ?? 0) + 1 || job.deduplication !== undefined;
}

/** The taken jobs that wait for a handler, the oldest first. */
export class JobBuffer {
  readonly jobs: Located[] = [];
  readonly #clock: Clock;
  readonly #sizeMax: number;
  /** So many of them were here at the last `removeStale`. */
  #staleCount = 0;
  /** Short runs that ended within about `prefetchMs` before `#countedMs`. */
  #recentRuns = 0;
  #countedMs = 0;

  constructor(clock: Clock, sizeMax: number) {
    this.#clock = clock;
    this.#sizeMax = sizeMax;
  }

  /** The jobs that the handlers will need soon. Slow handlers and rare jobs need none. */
  wantedSize(): number {
    this.#decay(this.#clock.nowMs());
    return Math.min(this.#sizeMax, Math.max(0, Math.floor(this.#recentRuns) - 1));
  }

  noteEndOfRun(startMs: number): void {
    const nowMs = this.#clock.nowMs();
    this.#decay(nowMs);
    if (nowMs - startMs < PREFETCH_MS) this.#recentRuns++;
  }

  remove(count: number = this.jobs.length): Located[] {
    this.#staleCount = Math.max(0, this.#staleCount - count);
    return this.jobs.splice(0, count);
  }

  /** Removes all jobs if one has waited since the last call, so that their order stays. */
  removeStale(): Located[] {
    const stale = this.#staleCount > 0 ? this.remove() : [];
    this.#staleCount = this.jobs.length;
    return stale;
  }

  #decay(nowMs: number): void {
    this.#recentRuns *= Math.exp((this.#countedMs - nowMs) / PREFETCH_MS);
    this.#countedMs = nowMs;
  }
}
