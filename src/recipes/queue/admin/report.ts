import type { CallOptions } from '../../../client/index.ts';
import type { Keys } from '../../format/index.ts';
import type { QueueStore } from '../lookup.ts';
import { type QueueCounts, summarize } from './counts.ts';
import type { LongRun } from './runs.ts';

/* One judgement of a queue for the command, the dashboard and the metrics. */

/** The alerts `QuorateQueueSlow` and `QuorateQueueStuck`, and `doctor`, have the same bound. */
const SLOW_MS = 15 * 60_000;
/** A run that blocks its group for so long is worth a look, although it may be normal. */
const BLOCKED_MS = 60_000;

/** The reasons of a `SendOutcome`, as the rest of a sentence about the job. */
export const NOT_SENT = {
  duplicate: 'has this event already, and the first one counts',
  late: 'has stopped waiting for this event',
  done: 'is done',
  unknown: 'does not exist',
} as const;

type Trouble = 'no worker' | 'slow' | 'failed jobs' | 'unreadable key';

/** A `LongRun` with its duration so far, and its oldest running step. */
export interface RunReport extends Pick<LongRun, 'id' | 'group' | 'behind'> {
  readonly ms: number;
  readonly step: string | null;
  readonly attempt: number | null;
}

export interface QueueReport extends QueueCounts {
  readonly isPaused: boolean;
  /** The wait so far of the oldest job that could run; null for none. */
  readonly oldestMs: number | null;
  /** See `QueueSummary`. */
  readonly due: number;
  /** Jobs that lack only a worker or their turn in a group: ready, waiting and due ones. */
  readonly backlog: number;
  /** Jobs that could run, if the queue has no worker. */
  readonly unattended: number;
  readonly longestRun: RunReport | null;
  readonly blockingRun: RunReport | null;
  /** The judgement of `blockingRun`. Scripts know all values of `troubles`, so it is not there. */
  readonly blockage: 'blocked' | 'stuck' | null;
  readonly troubles: readonly Trouble[];
}

/** A key with other data becomes a trouble, and the figures come from the remaining keys. */
export async function reportOn(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
): Promise<QueueReport> {
  const troubles: Trouble[] = [];
  const { waitingSince, ...summary } = await summarize(store, keys, calls, () => {
    troubles[0] = 'unreadable key';
  });
  const { ready, waiting, due, running, failed, workers, isPaused } = summary;
  const oldestMs = waitingSince && ageOf(waitingSince);
  const unattended = workers > 0 || isPaused ? 0 : ready + due + running;
  if (unattended > 0) troubles.push('no worker');
  else if (!isPaused && (oldestMs ?? 0) > SLOW_MS) troubles.push('slow');
  if (failed > 0) troubles.push('failed jobs');
  const longestRun = runReport(summary.longestRun);
  const blockingRun = runReport(summary.blockingRun);
  const blockedMs = blockingRun?.ms ?? 0;
  const blockage = blockedMs > SLOW_MS ? 'stuck' : blockedMs > BLOCKED_MS ? 'blocked' : null;
  const backlog = ready + waiting + due;
  return { ...summary, longestRun, blockingRun, blockage, backlog, oldestMs, unattended, troubles };
}

/** The done jobs within their `keepMs`. It counts all ids, and is inexact while jobs are added. */
export async function countDone(
  store: QueueStore,
  keys: Keys,
  { ready, waiting, delayed, running, failed }: QueueCounts,
  calls: CallOptions,
): Promise<number> {
  const { count } = await store.range({ prefix: keys.id('') }, { ...calls, countOnly: true });
  return Math.max(0, count - ready - waiting - delayed - running - failed);
}

function runReport(run: LongRun | null): RunReport | null {
  if (run === null) return null;
  const { id, group, behind, runningSince, runningSteps } = run;
  const { name: step = null, attempt = null } = runningSteps[0] ?? {};
  return { id, group, behind, ms: ageOf(runningSince), step, attempt };
}

function ageOf(date: Date): number {
  return Math.max(0, Date.now() - date.getTime());
}
