import {
  JOB_LIMITS,
  JOB_LISTS,
  type JobRecord,
  type ReadJobs,
  type ReadJobsResult,
  STOPPING_BYTE,
} from '../../api/index.ts';
import { bytesKey, EMPTY_BYTES } from '../../lib/index.ts';
import { Head } from './head.ts';
import { bytesOfRecord, Job, recordOf } from './job.ts';
import type { Queue } from './queue.ts';
import { bytesOfText } from './rows.ts';

/** The ids of a page, each with the `next` that continues after it. */
type Page = readonly { readonly id: string; readonly cursor: string }[];

/** `spend` counts the bytes of a job in the answer, and may refuse them. */
export function readJobs(
  queue: Queue,
  step: ReadJobs,
  spend: (bytes: number) => void,
): Omit<ReadJobsResult, 'type' | 'revision'> {
  const jobs: JobRecord[] = [];
  const show = (id: string): number => {
    const job = queue.job(id);
    if (job.state === null) return 0;
    const record = step.statusOnly
      ? recordOf(statusOf(job), job.state, EMPTY_BYTES)
      : recordOf(job, job.state, queue.dataOf(job));
    const bytes = bytesOfRecord(record);
    spend(bytes);
    jobs.push(record);
    return bytes;
  };
  for (const id of step.ids) show(bytesKey(id));
  const page = step.limit === 0 ? [] : pageOf(queue, step);
  let [bytes, shown] = [0, 0];
  for (const { id } of page.slice(0, step.limit)) {
    if (bytes >= JOB_LIMITS.pageBytes) break;
    bytes += show(id);
    shown++;
  }
  const next = bytesOfText(shown < page.length ? (page[shown - 1]?.cursor ?? '') : '');
  const { counts, isPaused, concurrency, rateJobs, ratePerMs } = step.statusOnly
    ? new Head(null)
    : queue.head;
  const lengths = step.statusOnly ? [] : JOB_LISTS.map((list) => counts[list]);
  return { jobs, next, counts: lengths, isPaused, concurrency, rateJobs, ratePerMs };
}

/** The same job with only the fields that its followers may see. */
function statusOf({ id, row, revision, status }: Job): Job {
  return Object.assign(new Job(id, row, null), { revision, status });
}

/** It has one more id than the limit, if the list goes on. */
function pageOf(queue: Queue, { list, limit: wanted, after: given, descending }: ReadJobs): Page {
  const [limit, after] = [wanted + 1, bytesKey(given)];
  if (list !== 'all') return queue.list(list).first({ limit, after, descending });
  queue.saveJobs();
  const prefix = queue.prefixOf('job');
  const end = String.fromCharCode(STOPPING_BYTE);
  const from = prefix + (after === '' || descending ? '' : `${after}\0`);
  const to = prefix + (after !== '' && descending && after < end ? after : end);
  const span = { from: bytesOfText(from), to: bytesOfText(to), reverse: descending };
  const page = [];
  for (const { key } of from < to ? queue.context.tables.range('jobs', span) : []) {
    const id = bytesKey(key).slice(prefix.length);
    if (page.push({ id, cursor: id }) === limit) break;
  }
  return page;
}
