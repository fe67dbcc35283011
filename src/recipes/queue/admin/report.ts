import type { CallOptions } from '../../../client/index.ts';
import type { Keys } from '../../format/index.ts';
import type { QueueStore } from '../lookup.ts';
import { type QueueCounts, summarize } from './counts.ts';

/* One judgement of a queue for the command, the dashboard and the metrics. */

/** The alert `QuorateQueueSlow` has the same bound. */
const SLOW_MS = 15 * 60_000;

type Trouble = 'no worker' | 'slow' | 'failed jobs' | 'unreadable key';

export interface QueueReport extends QueueCounts {
  readonly isPaused: boolean;
  /** The wait so far of the oldest job that could run; null for none. */
  readonly oldestMs: number | null;
  /** Jobs that could run, if the queue has no worker. Overdue jobs alone count as one. */
  readonly unattended: number;
  readonly troubles: readonly Trouble[];
}

/** A key with other data becomes a trouble, and the figures come from the remaining keys. */
export async function reportOn(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
): Promise<QueueReport> {
  const troubles: Trouble[] = [];
  const { waitingSince, ...counts } = await summarize(store, keys, calls, () => {
    troubles[0] = 'unreadable key';
  });
  const { ready, running, failed, workers, isPaused } = counts;
  const oldestMs = waitingSince && Math.max(0, Date.now() - waitingSince.getTime());
  const runnable = Math.max(ready + running, oldestMs === null ? 0 : 1);
  const unattended = workers > 0 || isPaused ? 0 : runnable;
  if (unattended > 0) troubles.push('no worker');
  else if (!isPaused && (oldestMs ?? 0) > SLOW_MS) troubles.push('slow');
  if (failed > 0) troubles.push('failed jobs');
  return { ...counts, oldestMs, unattended, troubles };
}
