import { sleepOrThrow } from '../../io/index.ts';
import { hasCode, warn, withoutTimeout } from '../../work/index.ts';
import { jobOf } from '../format/index.ts';
import { KEYS_PER_READ } from '../records/lookup.ts';
import { accessOf, type WorkerContext } from '../run/context.ts';
import { recordLostWorker, returnJob } from '../run/failed-runs.ts';
import { countsAsBegun } from './prefetch.ts';
import { type Assignment, delayMsOf } from './roles.ts';

/* Recovers the jobs of lost workers. This task of `roles.ts` ends with its assignment's signal. */

/** Ends the runs of workers whose keys are gone. Keeper and backup then follow those keys. */
export async function recoverJobs(context: WorkerContext, own: Assignment): Promise<void> {
  const { clerk, keys } = context;
  const { signal, role } = own;
  const recover = (worker: string): Promise<void> => recoverFrom(context, worker);
  for (;;) {
    const fromRevision = (await forGoneWorkers(context, keys.taken, signal, recover)) + 1;
    if (role === 'other') return;
    try {
      const options = { fromRevision, ...withoutTimeout(signal) };
      for await (const { events } of await clerk.watch({ prefix: keys.workers }, options)) {
        const gone = events.filter((event) => event.type === 'delete');
        if (role === 'backup' && gone.length > 0)
          await sleepOrThrow(context.clock, delayMsOf(own), signal);
        for (const { key } of gone) await recover(key.slice(keys.workers.length));
      }
    } catch (error) {
      if (!hasCode(error, 'COMPACTED')) throw error;
    }
  }
}

/**
 * Calls `handle` for each worker that is gone, but has keys in this folder. Returns a revision. It
 * has dealt with all workers that were gone by then.
 */
export async function forGoneWorkers(
  context: WorkerContext,
  prefix: string,
  signal: AbortSignal,
  handle: (worker: string) => Promise<void>,
): Promise<number> {
  const { clerk, keys } = context;
  const all = { ...withoutTimeout(signal), keysOnly: true };
  for (let [from, revision] = [prefix, 0]; ;) {
    const page = await clerk.range({ prefix, from }, { ...all, limit: KEYS_PER_READ });
    revision ||= page.revision;
    if (page.entries.length === 0) return revision;
    // A worker registers before it writes other keys, so this later read has all living ones.
    const { entries } = await clerk.range({ prefix: keys.workers }, all);
    const alive = new Set(entries.map(({ key }) => key.slice(keys.workers.length)));
    const holders = page.entries.map(({ key }) => key.slice(prefix.length).replace(/\/.*/s, ''));
    for (const worker of new Set(holders)) if (!alive.has(worker)) await handle(worker);
    if (!page.more) return revision;
    from = `${prefix}${holders.at(-1)}0`;
  }
}

async function recoverFrom(context: WorkerContext, worker: string): Promise<void> {
  const { keys } = context;
  // `followRole` is about to end this worker.
  if (worker === context.worker) return;
  let uncounted = 0;
  for await (const entry of accessOf(context).scan(keys.takenBy(worker))) {
    const job = jobOf(keys, entry);
    if (await countsAsBegun(context, { entry, job }, worker))
      await recordLostWorker(context, { entry, job }, worker);
    else if (await returnJob(context, { entry, job }, { deaths: job.deaths ?? 0 })) uncounted++;
  }
  // Most of these jobs never began, so `onError` would blame them for nothing.
  if (uncounted > 0) {
    const said = `a worker died, and ${uncounted} of its prefetched jobs run again`;
    warn(keys.what, `${said}. Some of their handlers may already have started`);
  }
}
