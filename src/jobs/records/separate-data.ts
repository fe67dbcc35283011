import { KvError } from '../../api/index.ts';
import type { Step } from '../../client/index.ts';
import {
  encode,
  type Keys,
  type Located,
  orderOf,
  runsOf,
  type StoredJob,
  storedValueOf,
  withField,
} from '../format/index.ts';
import { QUEUE_LIMITS } from './limits.ts';
import type { Access } from './lookup.ts';

/*
 * Each move of a job copies its value into the history, and a sleep takes three moves. A
 * worker therefore stores large data once, in a row beside the job's
 * steps. It does so when it first delays the job, so a job that runs only once pays nothing.
 *
 * The row is written together with the job's `hasSeparateData`, and never changes. It goes with the
 * job's other rows. A failed job and a history hold the data themselves again. In memory, such a
 * job has `data` only after `withData`, and `encode` leaves them out.
 */

/** The job's field after a move, and the step that stores or deletes the row of its data. */
type DataMove = { readonly hasSeparateData: true | undefined; readonly steps: Step[] };

/** Gives the data of a job that is delayed a row, if they are large. */
export function separated(keys: Keys, { entry, job }: Located): DataMove {
  const { hasSeparateData } = job;
  // Only a job that has run gets its rows deleted, and is safe from `replace`.
  const json = hasSeparateData || runsOf(job) === 0 ? '' : (JSON.stringify(job.data) ?? '');
  if (Buffer.byteLength(json) < QUEUE_LIMITS.separateBytesMin)
    return { hasSeparateData, steps: [] };
  const put = keys.dataOf(job.id, orderOf(entry.key));
  const value = withField(encode({ atMs: Date.now() }), 'value', json);
  return { hasSeparateData: true, steps: [{ put, value }] };
}

/** Returns the data to the job's own value, and deletes their row. */
export function rejoined(keys: Keys, { entry, job }: Located): DataMove {
  const { hasSeparateData } = job;
  if (!hasSeparateData || lacksData(job)) return { hasSeparateData, steps: [] };
  const steps = [{ delete: keys.dataOf(job.id, orderOf(entry.key)) }];
  return { hasSeparateData: undefined, steps };
}

/** True for a job whose separate data have not been read, or are gone. */
export function lacksData(job: StoredJob): boolean {
  return job.hasSeparateData === true && job.data === undefined;
}

/** Reads separate data. They still lack if the job has ended, or if somebody has deleted them. */
export async function withData(queue: Access, job: StoredJob, order: string): Promise<StoredJob> {
  const row = lacksData(job) && (await queue.read(queue.keys.dataOf(job.id, order), storedValueOf));
  return row ? { ...job, data: row.value } : job;
}

/** The error of a job that cannot run. */
export function lostDataError(keys: Keys, { entry, job }: Located): KvError {
  const key = JSON.stringify(keys.dataOf(job.id, orderOf(entry.key)));
  const said = `the key ${key} with the job's data was deleted`;
  return new KvError('INVALID_ARGUMENT', `${said}: undo that and retry the job, or discard it`);
}
