import type { Entry, WatchEvent } from '../../client/index.ts';
import { onAbort, sleepOrThrow, sleepUntil } from '../../io/index.ts';
import { firstOf } from '../../lib/index.ts';
import { afterFolder } from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { keysLeftBy, revisionOf, untilChange } from '../records/changes.ts';
import { accessOf, firstEntries, type WorkerContext } from '../run/context.ts';
import { wakeJobs } from '../run/wake-jobs.ts';
import { moveDueJobs } from './deferrals.ts';
import { type Assignment, BACKUP_DELAY_MS, delayMsOf, MAINTENANCE_PAUSE_MS_MAX } from './roles.ts';

/* Makes due jobs ready. This task of `roles.ts` ends with its assignment's signal. */

/** Makes delayed jobs ready when they are due, or when their event has arrived. */
export function promoteDueJobs(context: WorkerContext, own: Assignment): Promise<never> {
  const { keys } = context;
  const folder = { from: keys.notices, prefix: keys.later };
  return followDueKeys(context, own, folder, async (entries) => {
    const notices = entries.filter(({ key }) => !key.startsWith(keys.later));
    const [woken, moved] = await Promise.all([
      wakeJobs(context, notices),
      moveDueJobs(context, entries.slice(notices.length)),
    ]);
    return woken + moved > 0 || (own.role === 'keeper' && notices.length > 0);
  });
}

/** A prefix whose keys begin with a due time. The keys from `from` to that prefix are due now. */
interface DueFolder {
  readonly from: string;
  readonly prefix: string;
}

/** Gives the due keys to `serve`, which returns true if the next look should follow at once. */
export async function followDueKeys(
  context: WorkerContext,
  own: Assignment,
  folder: DueFolder,
  serve: (entries: readonly Entry[]) => Promise<boolean>,
): Promise<never> {
  const { clerk, keys } = context;
  const { signal, role } = own;
  const { from, prefix } = folder;
  const reader = { clerk, signal };
  for (;;) {
    if (role !== 'other') {
      // The watch needs a revision. A range over the folder would make the member count its keys.
      const { revision: after } = await accessOf(context, signal).range(keys.paused);
      const all = { from, to: afterFolder(prefix) };
      const [first] = await firstEntries(reader, all, { keysOnly: true, limit: 1 });
      let next: FirstDelayed | null = { first: first?.key ?? null, after };
      while (next !== null) next = await untilDue(context, own, folder, next);
    }
    let entries: readonly Entry[];
    do {
      const to = keys.dueAt(Date.now() - delayMsOf(own) + 1, prefix);
      entries = await firstEntries(reader, { from, to }, { limit: MOVED_JOBS_MAX });
      // After a lone key, the keeper's read of the first key tells whether more are due.
    } while ((await serve(entries)) && (role !== 'keeper' || entries.length > 1));
    if (role === 'other' || (role === 'backup' && entries.length > 0)) {
      // With squares, all these workers together read about once a second.
      const pauseMs = Math.min(BACKUP_DELAY_MS * own.rank ** 2, MAINTENANCE_PAUSE_MS_MAX);
      await sleepOrThrow(context.clock, pauseMs, signal);
    }
  }
}

/** At revision `after`, no delayed job or notice had a key below `first`. */
interface FirstDelayed {
  readonly first: string | null;
  readonly after: number;
}

/** Returns null when the first delayed job may be due, or an earlier one that has arrived. */
async function untilDue(
  { clerk, clock, keys }: WorkerContext,
  own: Assignment,
  { from, prefix }: DueFolder,
  { first, after }: FirstDelayed,
): Promise<FirstDelayed | null> {
  own.signal.throwIfAborted();
  if (first?.startsWith(prefix) === false)
    return await sleepOrThrow(clock, delayMsOf(own), own.signal).then(() => null);
  const dueMs = first === null ? null : keys.dueMsOf(first, prefix) + delayMsOf(own);
  if (dueMs !== null && dueMs <= Date.now()) return null;
  const ended = new AbortController();
  const { signal } = ended;
  const forget = onAbort(own.signal, () => ended.abort(own.signal.reason));
  const span = { from, to: first ?? afterFolder(prefix) };
  let earlier: FirstDelayed | null = null;
  const hasEarlier = (events: readonly WatchEvent[]): boolean => {
    const [key] = [...keysLeftBy(events)].sort();
    if (key !== undefined) earlier = { first: key, after: revisionOf(events) };
    return earlier !== null;
  };
  const waits = [untilChange(clerk, { span, after, signal }, hasEarlier)];
  if (dueMs !== null) waits.push(sleepUntil(clock, dueMs, signal));
  try {
    await firstOf(waits);
    return earlier;
  } finally {
    forget();
    ended.abort();
  }
}
