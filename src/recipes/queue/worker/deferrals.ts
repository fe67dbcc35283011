import { backoffMs, warnOnce } from '../../../io/index.ts';
import { type Located, runsOf, type StoredJob, storedStatusOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { fenceOf, requeue, woken } from '../moves.ts';
import { type WorkerContext, write } from './context.ts';
import { putBack } from './failed-runs.ts';
import { enterLane } from './lane-upkeep.ts';

/**
 * A take moves keys, and cannot look into jobs. So a worker puts back a job that must not begin
 * yet. That counts neither a run nor an attempt.
 */
export class Deferrals {
  readonly #context: WorkerContext;
  /** Jobs with unknown names in about the last `deferralPause.maxMs` before `#countedMs`. */
  #recent = 0;
  #countedMs = Number.NEGATIVE_INFINITY;

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Null if the job may surely begin. Otherwise the promise tells whether it has gone back. */
  deferIfNeeded(taken: Located): Promise<boolean> | null {
    const [{ names }, { job }] = [this.#context, taken];
    const isPlain = job.after === undefined && job.limit === undefined;
    return isPlain && names?.has(job.name) !== false ? null : this.#defer(taken);
  }

  async #defer(taken: Located): Promise<boolean> {
    const [context, { job }] = [this.#context, taken];
    // A debounced job can get a new delay while it is in its lane.
    if (job.isReplaced === true && Number(job.dueMs) > Date.now())
      await putBack(context, { ...taken, job: { ...job, isReplaced: undefined } });
    else if (context.names?.has(job.name) === false) await this.#deferUnknown(taken);
    else if (await this.#deferSuccessor(taken)) return true;
    else if (job.limit !== undefined && job.group === null)
      await enterLane(context, taken, job.limit);
    else return false;
    return true;
  }

  /**
   * Another worker may know the name, and be free a moment later. So the pause is short and random.
   * It grows with the number of such jobs, which would otherwise keep the store busy.
   */
  async #deferUnknown({ entry, job }: Located): Promise<void> {
    const { clock, keys, random } = this.#context;
    const [{ deferralPause, deferralMsPerJob }, nowMs] = [QUEUE_LIMITS, clock.nowMs()];
    const error =
      job.name === undefined
        ? 'a worker has no handler "default", for jobs without a name'
        : `a worker has no handler for the name ${JSON.stringify(job.name)}`;
    const advice = 'such jobs and their groups wait for a worker that has one';
    warnOnce('QUORATE_UNKNOWN_JOB', `${keys.what}: ${error}; ${advice}`);
    this.#recent = 1 + this.#recent * Math.exp((this.#countedMs - nowMs) / deferralPause.maxMs);
    this.#countedMs = nowMs;
    const longestMs = deferralPause.firstMs + this.#recent * deferralMsPerJob;
    const pauseMs = Math.min(longestMs, deferralPause.maxMs) * (0.5 + random() / 2);
    const changed = { ...deferred(job, Math.ceil(pauseMs)), error, stack: undefined };
    await putBack(this.#context, { entry, job: changed });
  }

  /** The end of the earlier job wakes this one (job-ends.ts), unless an old worker has run it. */
  async #deferSuccessor(taken: Located): Promise<boolean> {
    const [context, { entry, job }] = [this.#context, taken];
    const { clerk, keys, signal } = context;
    if (job.after === undefined || runsOf(job) > 0) return false;
    const status = await clerk.getEntry(keys.id(job.after), withoutTimeout(signal));
    if (status === null) return false;
    const { state, group } = storedStatusOf(keys, status);
    // After a forced retry, the earlier job can wait behind this one in their group.
    if (state !== 'pending' || (job.limit === undefined && group === job.group)) return false;
    const pauseMs = backoffMs(job.deferrals ?? 0, QUEUE_LIMITS.deferralPause);
    const compares = [fenceOf(taken), fenceOf({ entry: status })];
    const success = requeue(keys, entry.key, deferred(job, pauseMs));
    if (!(await write(context, { compares, success })).succeeded) await putBack(context, taken);
    return true;
  }
}

function deferred(job: StoredJob, pauseMs: number): StoredJob {
  return { ...woken(job), dueMs: Date.now() + pauseMs, deferrals: (job.deferrals ?? 0) + 1 };
}
