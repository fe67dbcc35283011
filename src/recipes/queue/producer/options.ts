import { KvError } from '../../../api/index.ts';
import type { CallOptions, Transaction, ValueAs } from '../../../client/index.ts';
import type { StoredJob } from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { Deduplication } from './deduplication.ts';

/** The options that describe a job. `add`, `child` and `schedule` take them. */
export interface JobOptions {
  /** The kind of job. It chooses the handler in a worker that has several. */
  readonly name?: string;
  /** Jobs of one group run one at a time, in the order of their `add`. */
  readonly group?: string;
  /** So many jobs of the group run at a time instead, in all workers together and in any order. */
  readonly groupConcurrency?: number;
  /** The job starts no earlier than this. A group then needs `groupConcurrency`. */
  readonly delayMs?: number;
  /** Jobs with 1 start first, and those without one last. A group needs `groupConcurrency`. */
  readonly priority?: number;
  /** The id and the result stay so long after the job is done. Default: that of the queue. */
  readonly keepMs?: number;
  /** Its data, times and steps stay for `keepMs` too. Default: that of the queue. */
  readonly keepHistory?: boolean;
  /** These three replace the worker's options of the same names. */
  readonly attempts?: number;
  readonly backoffMs?: number;
  readonly backoffMsMax?: number;
  /** It replaces the worker's `timeoutMs`. The `timeoutMs` of `add` limits only that call. */
  readonly jobTimeoutMs?: number;
}

/** Options of `add`. */
export interface AddOptions extends JobOptions, CallOptions {
  /** The job is not added while another one with this id is pending, failed or kept. */
  readonly id?: string;
  /** Unlike `id`, this blocks only while a job is pending. */
  readonly deduplication?: Deduplication;
  /** The job is added if and when this transaction commits. */
  readonly tx?: Transaction<ValueAs>;
}

/** @throws KvError INVALID_ARGUMENT for options that contradict each other. */
export function checkTogether(what: string, options: Omit<AddOptions, 'tx'>): void {
  const { id, group, groupConcurrency, delayMs = 0, priority, deduplication } = options;
  const refuse = (said: string): never => {
    throw new KvError('INVALID_ARGUMENT', `${what}: ${said}`);
  };
  if (group === undefined && groupConcurrency !== undefined)
    refuse('groupConcurrency needs a group; for a whole queue, give globalConcurrency to work');
  if (group !== undefined && groupConcurrency === undefined && (delayMs > 0 || priority)) {
    const [option, noun] = delayMs > 0 ? ['delayMs', 'delay'] : ['priority', 'priority'];
    refuse(`give group or ${option}, not both, because a ${noun} would break the order`);
  }
  if (/\p{Surrogate}/u.test(`${id} ${group} ${deduplication?.id}`))
    refuse('id or group has half a surrogate pair');
}

/** Undefined if the job follows its worker. */
export function policyOf(options: JobOptions): StoredJob['policy'] {
  const { attempts, backoffMs, backoffMsMax, jobTimeoutMs: timeoutMs } = options;
  if ((attempts ?? backoffMs ?? backoffMsMax ?? timeoutMs) === undefined) return undefined;
  // The worker's bound belongs to its own first pause, and may lie below this one.
  const usualMax =
    backoffMs === undefined ? undefined : Math.max(backoffMs, QUEUE_LIMITS.backoffMsMax);
  return { attempts, backoffMs, backoffMsMax: backoffMsMax ?? usualMax, timeoutMs };
}
