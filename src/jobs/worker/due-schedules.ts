import type { Entry, Transaction } from '../../client/index.ts';
import { traitsOf } from '../../client/internal.ts';
import { hasCode, latestDue, warn, whenThereIsRoom, withoutTimeout } from '../../work/index.ts';
import { scheduleOf } from '../format/index.ts';
import { CallOrder } from '../producer/call-order.ts';
import type { JobOptions } from '../producer/options.ts';
import { Producer } from '../producer/producer.ts';
import { dueKeyOf, readSchedule, timesOf, writeSchedule } from '../producer/schedules.ts';
import { accessOf, type WorkerContext } from '../run/context.ts';
import { followDueKeys } from './due-jobs.ts';
import type { Assignment } from './roles.ts';

/**
 * Adds the jobs of due schedules. A job and its schedule's next time commit together, so each due
 * time adds one job, whichever workers try.
 */
export function addScheduledJobs(context: WorkerContext, own: Assignment): Promise<never> {
  const { clerk, keys } = context;
  const producer = new Producer(clerk, keys.name);
  const serve = async ({ key }: Entry): Promise<void> => {
    const commit = (adder: Producer | null) =>
      whenThereIsRoom(context, `${keys.what}: a schedule`, own.signal, () =>
        clerk.atomically((tx) => advance(context, tx, key, adder), withoutTimeout(own.signal)),
      );
    try {
      await commit(producer);
    } catch (error) {
      // The next look tells whether this job was added.
      if (hasCode(error, 'CONFLICT')) return;
      if (traitsOf(error).blame !== 'input') throw error;
      // The job of one schedule must not stop the workers. An unreadable schedule fails again.
      await commit(null);
      warn(`${keys.what}: a schedule could not add its job, and skips this due time`, error);
    }
  };
  /** The group in which the job of a due key must follow those of the earlier keys, if any. */
  const groupOf = async ({ key }: Entry): Promise<string[]> => {
    const id = key.slice(dueKeyOf(keys, '', 0).length);
    const stored = await accessOf(context).read(keys.schedules + id, scheduleOf);
    const { group, groupConcurrency }: JobOptions = stored?.options ?? {};
    return group === undefined || groupConcurrency !== undefined ? [] : [group];
  };
  const folder = { from: keys.dueSchedules, prefix: keys.dueSchedules };
  return followDueKeys(context, own, folder, async (entries) => {
    const groups = entries.length > 1 ? await Promise.all(entries.map(groupOf)) : [];
    const order = new CallOrder(context.clock);
    await Promise.all(
      entries.map((entry, at) => order.run(groups[at] ?? [], {}, () => serve(entry))),
    );
    return entries.length > 0;
  });
}

/** Without a producer, the schedule only moves on. */
async function advance(
  { keys }: WorkerContext,
  tx: Transaction,
  dueKey: string,
  producer: Producer | null,
): Promise<void> {
  const wasDueMs = keys.dueMsOf(dueKey, keys.dueSchedules);
  const id = dueKey.slice(dueKeyOf(keys, '', wasDueMs).length);
  const stored = await readSchedule(tx, keys, id);
  // Another worker was faster, or somebody has deleted the schedule by hand.
  if (stored?.nextMs !== wasDueMs) return tx.delete(dueKey);
  const { changedMs, ...kept } = stored;
  const times = timesOf(stored, changedMs ?? wasDueMs);
  const first = new Date(wasDueMs);
  const isSingle = stored.catchUp === 'all' || changedMs !== undefined;
  const dueAt = isSingle ? first : latestDue(times, { first, now: new Date() });
  const nextMs = times.nextRun(new Date(changedMs ?? dueAt))?.getTime();
  const options = { ...stored.options, id: `${id}@${dueAt.toISOString()}`, tx };
  await producer?.add(stored.data, options, { isScheduled: true });
  writeSchedule(tx, keys, { id, wasDueMs }, nextMs === undefined ? null : { ...kept, nextMs });
}
