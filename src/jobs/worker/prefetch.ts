import type { Clock } from '../../io/index.ts';
import { type Located, orderOf, pendingStatus, WORKER_NAME_ENDS } from '../format/index.ts';
import { randomName } from '../producer/producer.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { fenceOf } from '../records/writes.ts';
import { accessOf, type WorkerContext, type WorkOptions, write } from '../run/context.ts';

/*
 * With `prefetch`, a taken job may not have begun, and must then not be blamed for its worker's
 * loss. So the worker's name shows the option, and a run counts only if the job's status or a step
 * was written after the take. The worker writes the status of a run that lasts. It writes it before
 * the run if the job has lost a worker, so that a job which kills its workers is still found.
 */

/** A worker prefetches as many jobs as its handlers have ended in this time. */
const PREFETCH_MS = 100;

/** The most jobs that a worker may hold before it has a handler for them. */
export function prefetchOf({ prefetch = 0 }: WorkOptions): number {
  return prefetch === true ? QUEUE_LIMITS.prefetch : Number(prefetch);
}

/** Members recognise a worker's keys by their 15 hexadecimal digits. */
export function newWorkerName(options: WorkOptions): string {
  const name = randomName();
  const endingIn = (end: string): string => name.slice(0, -end.length) + end;
  if (prefetchOf(options) > 0) return endingIn(WORKER_NAME_ENDS.prefetch);
  if (options.globalConcurrency) return endingIn(WORKER_NAME_ENDS.globalConcurrency);
  return Object.values(WORKER_NAME_ENDS).some((end) => name.endsWith(end)) ? endingIn('0') : name;
}

/** Does nothing if the job has moved on, or has reported progress. */
export async function recordStart(context: WorkerContext, taken: Located): Promise<void> {
  const { entry, job } = taken;
  const key = context.keys.id(job.id);
  await write(context, {
    compares: [fenceOf(taken), { key, is: 'less', modRevision: entry.modRevision + 1 }],
    success: [
      { put: key, value: pendingStatus(job, orderOf(entry.key)) },
      // This key never exists. It lets a full store recognise a worker's write.
      { delete: context.keys.takenBy(context.worker) },
    ],
  });
}

/** True if the loss of this worker counts as a run of the job. */
export async function countsAsBegun(
  context: WorkerContext,
  { entry, job }: Located,
  worker: string,
): Promise<boolean> {
  if (!worker.endsWith(WORKER_NAME_ENDS.prefetch)) return true;
  const { keys } = context;
  const spans = [keys.id(job.id), { prefix: keys.checkpointsOf(job.id, orderOf(entry.key)) }];
  const found = await Promise.all(
    spans.map((span) => accessOf(context).range(span, { keysOnly: true })),
  );
  return found.some(({ entries }) => entries.some((each) => each.modRevision > entry.modRevision));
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
