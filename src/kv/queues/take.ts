import { JOB_LIMITS, type JobMoveResult, type JobRecord, type TakeJobs } from '../../api/index.ts';
import { EMPTY_BYTES } from '../../lib/index.ts';
import { workerRowOf } from './directory.ts';
import type { Head } from './head.ts';
import { bytesOfRecord, recordOf } from './job.ts';
import type { Listed } from './lists.ts';
import type { Queue } from './queue.ts';
import { countStarts, freeStarts, rateWaitMs } from './rate.ts';
import { only } from './results.ts';
import { NEVER, textOfLease } from './rows.ts';

/*
 * Ready jobs stand in two lanes. `ready` has new jobs, in the order of their `add`. `ahead` has
 * begun work, in the order in which it became ready again: retries, woken workflows, children, and
 * the next job of a group. A take follows the priorities, and takes from the lanes in turn if those
 * are equal. So a backlog holds up no begun work, and a large tenant starves no new job.
 */

/** The jobs that the queue's limits let start now, whether or not any are ready. */
export function roomIn(head: Head, nowMs: number): number {
  const { running, stopping } = head.counts;
  const free = head.concurrency === 0 ? Infinity : head.concurrency - running - stopping;
  return head.isPaused ? 0 : Math.max(0, Math.min(free, freeStarts(head, nowMs)));
}

export function take(queue: Queue, move: TakeJobs): JobMoveResult {
  const { head, context } = queue;
  const worker = textOfLease(move.lease);
  // A lease can be granted again before the jobs of its former worker have returned.
  if (!context.leaseLives(move.lease) || queue.row('lostWorker', worker).value !== null)
    return only('leaseEnded');
  if (head.isPaused) return only('paused');
  const room = roomIn(head, context.nowMs);
  if (room === 0) return { ...only('limited'), waitMs: rateWaitMs(head, context.nowMs) };
  const jobs = takeInTurn(queue, move, Math.min(move.slots, room));
  if (jobs.length === 0) return only('ok');
  countStarts(queue, jobs.length);
  const row = workerRowOf(context.tables, worker, queue.rootText);
  if (row.value === null) row.store(EMPTY_BYTES);
  return { ...only('ok'), jobs };
}

function takeInTurn(queue: Queue, move: TakeJobs, count: number): JobRecord[] {
  const { head, context } = queue;
  const firstOf = (lane: 'ahead' | 'ready'): Listed[] =>
    queue
      .list(lane)
      .first({ limit: Math.min(count, head.counts[lane]) })
      .reverse();
  const [ahead, fresh] = [firstOf('ahead'), move.onlyAhead ? [] : firstOf('ready')];
  const worker = textOfLease(move.lease);
  const endMs = move.offerMs === 0 ? 0 : Math.min(context.nowMs + move.offerMs, NEVER - 1);
  const jobs: JobRecord[] = [];
  for (let bytes = 0; jobs.length < count && bytes < JOB_LIMITS.pageBytes;) {
    const [aheadRank, freshRank] = [ahead.at(-1)?.rank ?? NEVER, fresh.at(-1)?.rank ?? NEVER];
    const isAhead = aheadRank === freshRank ? !head.tookAhead : aheadRank < freshRank;
    const next = (isAhead ? ahead : fresh).pop();
    if (next === undefined) break;
    head.tookAhead = isAhead;
    const job = queue.job(next.id);
    queue.unlist(job);
    job.worker = worker;
    job.endMs = endMs;
    job.takes++;
    queue.enlist(job, 'running');
    queue.note('running', job);
    const record = recordOf(job, 'running', queue.dataOf(job));
    if (job.takes > 1 || job.events > 0) queue.awaitingSteps.push(record);
    bytes += bytesOfRecord(record);
    jobs.push(record);
  }
  return jobs;
}

export function book(queue: Queue): JobMoveResult {
  const waitMs = rateWaitMs(queue.head, queue.context.nowMs);
  if (waitMs > 0) return { ...only('limited'), waitMs };
  countStarts(queue, 1);
  return only('ok');
}
