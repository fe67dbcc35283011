import type { Entry, Step } from '../../client/index.ts';
import { FOREIGN, jobOf, type Located, storedStatusOf, unreadable } from '../format/index.ts';
import { unmark } from '../records/writes.ts';
import { along, wake } from '../transitions/moves.ts';
import { isWokenBy } from '../transitions/wait-reason.ts';
import { accessOf, type WorkerContext, write } from './context.ts';

/*
 * `send` leaves a notice unless it can wake the job itself. A child's end always leaves one.
 * A job that is not suspended needs no notice: its suspension checks that no event has arrived.
 */

type Notice = Pick<Entry, 'key' | 'modRevision'>;

/** Returns the number of handled jobs. A notice stays if its job has moved meanwhile. */
export async function wakeJobs(
  context: WorkerContext,
  notices: readonly Notice[],
): Promise<number> {
  const byJob = new Map<string, Notice[]>();
  for (const { key, modRevision } of notices) {
    if (!key.startsWith(context.keys.notices)) throw unreadable(context.keys, key, FOREIGN);
    const id = context.keys.ownerOf(key);
    byJob.set(id, [...(byJob.get(id) ?? []), { key, modRevision }]);
  }
  const handled = await Promise.all(Array.from(byJob, ([id, own]) => wakeJob(context, id, own)));
  return handled.filter(Boolean).length;
}

async function wakeJob(context: WorkerContext, id: string, notices: Notice[]): Promise<boolean> {
  const { keys } = context;
  const success: Step[] = notices.map(({ key }) => ({ delete: key }));
  const place = await delayedJob(context, id);
  // The notice of a cancel has the id of the cancelled predecessor.
  const names = notices.map(({ key }) => key.slice(keys.noticesOf(id).length));
  const move =
    place !== null && isWokenBy(place.job, names)
      ? along(wake(keys, place, Date.now()), unmark(keys, place.job))
      : { compares: [], success: [] };
  return (await write(context, along(move, success, notices))).succeeded;
}

/** Null unless the job is delayed. */
export async function delayedJob(context: WorkerContext, id: string): Promise<Located | null> {
  const queue = accessOf(context);
  const { keys } = queue;
  // A job that has left its key may be under another due time, after a `reschedule`.
  for (let tried = ''; ;) {
    const { order, dueMs } = (await queue.read(keys.id(id), storedStatusOf)) ?? {};
    if (dueMs === undefined || tried === keys.dueAt(dueMs) + order) return null;
    tried = keys.dueAt(dueMs) + order;
    const entry = await queue.get(tried);
    if (entry !== null) return { entry, job: jobOf(keys, entry) };
  }
}
