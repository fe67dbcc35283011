import { backoffMs, warnOnce } from '../../../io/index.ts';
import { type Located, runsOf, storedStatusOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { along, defer } from '../transitions/moves.ts';
import { fenceOf } from '../writes.ts';
import { type WorkerContext, write } from './context.ts';
import { returnJob } from './failed-runs.ts';
import { assignLane } from './lane-upkeep.ts';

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
    const { names } = this.#context;
    const { job } = taken;
    const isPlain = job.after === undefined && job.limit === undefined;
    return isPlain && names?.has(job.name) !== false ? null : this.#defer(taken);
  }

  async #defer(taken: Located): Promise<boolean> {
    const context = this.#context;
    const { job } = taken;
    // A debounced job can get a new delay while it is in its lane.
    if (job.isReplaced === true && Number(job.dueMs) > Date.now())
      await returnJob(context, taken, { isReplaced: undefined });
    else if (context.names?.has(job.name) === false) await this.#deferUnknown(taken);
    else if (await this.#deferSuccessor(taken)) return true;
    else if (job.limit !== undefined && job.group === null)
      await assignLane(context, taken, job.limit);
    else return false;
    return true;
  }

  /**
   * Another worker may know the name, and be free a moment later. So the pause is short and random.
   * It grows with the number of such jobs, which would otherwise keep the store busy.
   */
  async #deferUnknown({ entry, job }: Located): Promise<void> {
    const { clock, keys, random } = this.#context;
    const { deferralPause, deferralMsPerJob } = QUEUE_LIMITS;
    const nowMs = clock.nowMs();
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
    const wallMs = Date.now();
    const changes = { dueMs: wallMs + Math.ceil(pauseMs), error, stack: undefined };
    await write(this.#context, defer(keys, { entry, job }, changes, wallMs));
  }

  /** The end of the earlier job wakes this one (job-ends.ts), unless an old worker has run it. */
  async #deferSuccessor(taken: Located): Promise<boolean> {
    const context = this.#context;
    const { job } = taken;
    const { clerk, keys, signal } = context;
    if (job.after === undefined || runsOf(job) > 0) return false;
    const status = await clerk.getEntry(keys.id(job.after), withoutTimeout(signal));
    if (status === null) return false;
    const { state, group } = storedStatusOf(keys, status);
    // After a forced retry, the earlier job can wait behind this one in their group.
    if (state !== 'pending' || (job.limit === undefined && group === job.group)) return false;
    const pauseMs = backoffMs(Math.max(0, Number(job.deferrals) || 0), QUEUE_LIMITS.deferralPause);
    const nowMs = Date.now();
    const move = defer(keys, taken, { dueMs: nowMs + pauseMs }, nowMs);
    if (!(await write(context, along(move, [], [fenceOf({ entry: status })]))).succeeded)
      await returnJob(context, taken);
    return true;
  }
}
