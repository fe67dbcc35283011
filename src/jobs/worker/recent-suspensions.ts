import type { Entry } from '../../client/index.ts';
import { sleepOrThrow } from '../../io/index.ts';
import type { StoredJob } from '../format/index.ts';
import { LOOK_PAUSE, untilChange } from '../records/changes.ts';
import { PARALLEL_READS } from '../records/lookup.ts';
import { markOfSuspension, tidy } from '../records/writes.ts';
import { accessOf, firstEntries, reserveWrite, type WorkerContext } from '../run/context.ts';
import { delayedJob } from '../run/wake-jobs.ts';
import { RESUMED_IDLE_MS } from '../steps/waits.ts';
import { along, wake } from '../transitions/moves.ts';
import { forGoneWorkers } from './lost-workers.ts';
import type { Assignment } from './roles.ts';
import { wakeKnownNames } from './unknown-names.ts';

/*
 * A worker cannot know that a suspended handler is idle. Beside its wait, it may await a permit or
 * a slow read, and then want to run a step. While the process lives, that call makes the job ready
 * again. If the process ends first, only the wait could wake the job, and it may never end.
 *
 * So such a suspension leaves the mark `control/suspended/WORKER/MINUTE/ID`. The worker deletes its
 * marks after five minutes. If it is gone before, the keeper runs those jobs again.
 */

/** Marks wake a job so often in a row. Short-lived workers would otherwise repeat it for ever. */
const RECHECKS_MAX = 10;
const MINUTE_MS = 60_000;

/** The marks of one worker. */
export class RecentSuspensions {
  readonly #context: WorkerContext;
  /** The minutes that may have marks, the oldest first. */
  readonly #minutes = new Set<number>();

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** The value of a job's `suspendedBy`; undefined if it has run again too often for nothing. */
  nameFor({ rechecks = 0 }: StoredJob): string | undefined {
    if (rechecks >= RECHECKS_MAX) return undefined;
    const minute = Math.floor(this.#context.clock.nowMs() / MINUTE_MS);
    this.#minutes.add(minute);
    return `${this.#context.worker}/${minute}`;
  }

  /** Deletes the marks of handlers that have stayed silent for long enough. */
  async expire(): Promise<void> {
    const { clock, keys, worker } = this.#context;
    for (const minute of this.#minutes) {
      if (clock.nowMs() < (minute + 1) * MINUTE_MS + RESUMED_IDLE_MS.max) return;
      await reserveWrite(this.#context, worker, {
        success: [tidy(`${keys.suspended}${worker}/${minute}/`)],
      });
      this.#minutes.delete(minute);
    }
  }
}

/** The keeper's task: wakes the marked jobs of workers that are gone, and jobs for new workers. */
export async function recheckJobs(context: WorkerContext, { signal }: Assignment): Promise<never> {
  const { clerk, clock, keys } = context;
  const limit = PARALLEL_READS;
  const recheckAll = async (worker: string): Promise<void> => {
    const span = { prefix: `${keys.suspended}${worker}/` };
    for (;;) {
      const marks = await firstEntries({ clerk, signal }, span, { keysOnly: true, limit });
      if (marks.length === 0) return;
      await Promise.all(marks.map((mark) => recheck(context, mark)));
      // Most of these runs find nothing to do. They must not delay other jobs.
      if ((await accessOf(context, signal).count({ prefix: keys.ready })) > limit)
        await sleepOrThrow(clock, LOOK_PAUSE.maxMs, signal);
    }
  };
  for (;;) {
    const after = await forGoneWorkers(context, keys.suspended, signal, recheckAll);
    await wakeKnownNames(context, signal);
    await untilChange(clerk, { span: { prefix: keys.workers }, after, signal }, () => true);
  }
}

async function recheck(context: WorkerContext, { key }: Entry): Promise<void> {
  const { keys } = context;
  const id = key.slice(keys.suspended.length).split('/').slice(2).join('/');
  const place = await delayedJob(context, id);
  const success = [{ delete: key }];
  if (place === null || markOfSuspension(keys, place.job) !== key)
    return void (await reserveWrite(context, id, { success }));
  const rechecks = (place.job.rechecks ?? 0) + 1;
  await reserveWrite(context, id, along(wake(keys, place, Date.now(), { rechecks }), success));
}
