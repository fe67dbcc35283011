import type { AddJob, JobMoveResult } from '../../api/index.ts';
import { bytesKey } from '../../lib/index.ts';
import { enqueue } from './admission.ts';
import type { Job } from './job.ts';
import type { Queue } from './queue.ts';
import { only } from './results.ts';
import { bytesOfText } from './rows.ts';

/** An id has one job. A deduplication key has one pending job, and perhaps its successor. */
export function add(queue: Queue, move: AddJob): JobMoveResult {
  queue.create();
  const id = bytesKey(move.id);
  if (queue.job(id).state !== null) return only('exists');
  const deduplication = textOf(move.deduplication);
  if (deduplication !== '') {
    const key = queue.deduplication(deduplication);
    const last = pendingOf(queue, key.next === '' ? key.first : key.next);
    if (last === null) key.first = id;
    else if (!move.replaces) return { ...only('kept'), id: bytesOfText(last.id) };
    else if (!last.hasBegun && last.state !== 'running')
      return { ...only(replace(queue, last, move)), id: bytesOfText(last.id) };
    else if (couldBlock(move, last)) return { ...only('otherGroup'), id: bytesOfText(last.id) };
    else key.next = id;
  }
  const job = queue.newJob(id);
  job.seq = queue.head.nextSeq++;
  job.key = move.key;
  job.priority = move.priority;
  job.dueMs = move.dueMs;
  job.group = textOf(move.group);
  job.groupConcurrency = job.group === '' ? 0 : move.groupConcurrency;
  job.deduplication = deduplication;
  job.addedMs = move.addedMs;
  job.keepMs = move.keepMs;
  job.keepHistory = move.keepHistory;
  job.isAhead = move.isAhead;
  job.body = move.body;
  queue.setData(job, move.data);
  queue.note('pending', job);
  enqueue(queue, job);
  return only('ok');
}

/** An ordered successor could hold the place that the job before it needs for its next run. */
function couldBlock({ group, groupConcurrency }: AddJob, first: Job): boolean {
  return group.length > 0 && groupConcurrency === 0 && first.groupConcurrency > 0;
}

/** The job with this id, unless there is none or it has failed. */
export function pendingOf(queue: Queue, id: string): Job | null {
  const job = id === '' ? null : queue.job(id);
  return job?.state === 'failed' ? null : job;
}

/** The job keeps its id, key, group and order, and each option that the move does not give. */
function replace(queue: Queue, job: Job, move: AddJob): 'replaced' | 'otherGroup' {
  const group = textOf(move.group);
  const isOtherGroup =
    group === ''
      ? job.isOrdered && (move.dueMs > 0 || move.priority > 0)
      : group !== job.group || (move.groupConcurrency === 0) !== job.isOrdered;
  if (isOtherGroup) return 'otherGroup';
  queue.unlist(job);
  const latestMs = move.delayMsMax === null ? move.dueMs : job.addedMs + move.delayMsMax;
  job.dueMs = Math.min(move.dueMs, latestMs);
  if (move.priority > 0) job.priority = move.priority;
  if (group !== '') job.groupConcurrency = move.groupConcurrency;
  if (move.keepMs > 0) job.keepMs = move.keepMs;
  if (move.keepHistory !== 'unset') job.keepHistory = move.keepHistory;
  job.body = move.body;
  queue.setData(job, move.data);
  enqueue(queue, job);
  return 'replaced';
}

function textOf(bytes: Uint8Array): string {
  return bytes.length === 0 ? '' : bytesKey(bytes);
}
