import { warnOnce } from '../../io/index.ts';
import type { StoredJob } from '../format/index.ts';
import { limitOf, linesOf } from '../records/lanes.ts';
import { readableJob } from '../records/lookup.ts';
import { accessOf, firstEntries, type WorkerContext } from '../run/context.ts';

/** After pauses have kept slots for so long in all, a worker warns of a job that is this late. */
const REPORTED_PAUSE_MS = 3_000;

/** Warns if the pauses of steps keep jobs waiting. An explicit `freeSlotInBackoff` is a choice. */
export class BackoffMonitor {
  readonly #context: WorkerContext;
  /** The pauses since the last look that may have kept a job waiting. */
  #keptMs = 0;
  #hasWarned = false;

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Call it at the end of a pause in memory. `isFull`: the worker has no free slot. */
  async notePause(job: StoredJob, pauseMs: number, isFull: boolean): Promise<void> {
    const { keys, options } = this.#context;
    if (options.freeSlotInBackoff !== undefined || this.#hasWarned) return;
    const limit = limitOf(job);
    const prefixes = limit === null ? [] : [linesOf(keys, limit)];
    if (isFull || (options.globalConcurrency !== undefined && options.rate === undefined))
      prefixes.push(keys.ready);
    if (prefixes.length === 0) return;
    this.#keptMs += pauseMs;
    if (this.#keptMs < REPORTED_PAUSE_MS) return;
    this.#keptMs = 0;
    if (!(await Promise.all(prefixes.map((prefix) => this.#hasLateJob(prefix)))).includes(true))
      return;
    if ((await accessOf(this.#context).get(keys.paused)) !== null) return;
    this.#hasWarned = true;
    const said = 'ready jobs cannot start, because steps keep their slots during a backoff';
    const advice =
      'Set freeSlotInBackoff to true to free those slots. ' +
      'If your handlers hold a connection between steps, set it to false, which ends this warning';
    warnOnce('QUORATE_BACKOFF', `${keys.what}: ${said}. ${advice}`);
  }

  async #hasLateJob(prefix: string): Promise<boolean> {
    const [entry] = await firstEntries(this.#context, { prefix }, { limit: 1 });
    const job = readableJob(this.#context.keys, entry)?.job;
    return job !== undefined && Date.now() - (job.dueMs ?? job.addedMs) >= REPORTED_PAUSE_MS;
  }
}
