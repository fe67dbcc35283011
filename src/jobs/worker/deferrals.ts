import type { Entry } from '../../client/index.ts';
import { backoffMs } from '../../io/index.ts';
import { type Located, runsOf, storedStatusOf } from '../format/index.ts';
import { lacksLane } from '../records/lanes.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { readableJob } from '../records/lookup.ts';
import { hasState } from '../records/writes.ts';
import { accessOf, makeReady, reserveWrite, type WorkerContext, write } from '../run/context.ts';
import { returnJob } from '../run/failed-runs.ts';
import { along, defer, type Move, promote, wake } from '../transitions/moves.ts';
import { DEFERRAL_PAUSE, lastFailureOf } from '../transitions/wait-reason.ts';
import { assignLanes, findDeeper, findUrgent, yieldToUrgent } from './lane-balancer.ts';
import { hasHandler, UnknownNames } from './unknown-names.ts';

/*
 * Some jobs must not begin although their time has come. The keeper keeps most of them out of
 * `ready/`. But a take moves keys, and cannot look into jobs, so each worker checks again. Putting
 * a job back counts neither a run nor an attempt, and costs no `rate`.
 */

/** Moves due jobs to their next state, and returns the number of those that had not left. */
export async function moveDueJobs(context: WorkerContext, due: readonly Entry[]): Promise<number> {
  const { keys } = context;
  const plain = new Set(due);
  const jobs = new Map<string, Located['job']>();
  const laneless: Located[] = [];
  const moves: [id: string, move: Move][] = [];
  const plan = async (entry: Entry): Promise<void> => {
    const place = readableJob(keys, entry);
    if (place === null) return;
    const { job } = place;
    jobs.set(entry.key, job);
    const deferral = await deferralOfSuccessor(context, place);
    if (deferral !== null) moves.push([job.id, deferral]);
    else if (lacksLane(job)) laneless.push(place);
    else if (job.error !== lastFailureOf(job)) moves.push([job.id, wake(keys, place, Date.now())]);
    else return;
    plain.delete(entry);
  };
  await Promise.all(due.map(plan));
  const counts = await Promise.all([
    makeReady(context, (_, key) => promote(keys, key, jobs.get(key)), [...plain]),
    assignLanes(context, laneless),
    ...moves.map(([id, move]) => reserveWrite(context, id, move).then(Number)),
  ]);
  return counts.reduce((sum, count) => sum + count);
}

/** The check of one worker before it calls a handler. */
export class Deferrals {
  readonly #context: WorkerContext;
  readonly #unknownNames: UnknownNames;
  readonly #searches = new WeakMap<Located, Promise<Located | null>>();

  constructor(context: WorkerContext) {
    this.#context = context;
    this.#unknownNames = new UnknownNames(context);
  }

  /** Begins the reads of the check, so that a prefetched job does not spend its slot on them. */
  noteTake(jobs: readonly Located[], isShortOfRoom: boolean): void {
    for (const taken of jobs) {
      if (taken.job.limit === undefined) continue;
      const search = (isShortOfRoom ? findDeeper : findUrgent)(this.#context, taken);
      this.#searches.set(taken, search);
      // The check gets the error. A job that goes back before its check needs no result.
      void Promise.allSettled([search]);
    }
  }

  /** Null if the job may surely begin. Otherwise the promise tells whether it has gone back. */
  deferIfNeeded(taken: Located): Promise<boolean> | null {
    const { job } = taken;
    const isPlain = job.after === undefined && job.limit === undefined;
    return isPlain && hasHandler(this.#context.names, job) ? null : this.#defer(taken);
  }

  async #defer(taken: Located): Promise<boolean> {
    const context = this.#context;
    const { job } = taken;
    // A debounced job can get a new delay while it is in its lane.
    if (job.isReplaced === true && Number(job.dueMs) > Date.now()) {
      await returnJob(context, taken, { isReplaced: undefined });
      return true;
    }
    const deferral = await deferralOfSuccessor(context, taken);
    if (deferral !== null) {
      if (!(await write(context, deferral)).succeeded) await returnJob(context, taken);
    } else if (!hasHandler(context.names, job)) await this.#unknownNames.defer(taken);
    else if (lacksLane(job)) await assignLanes(context, [taken]);
    else return await yieldToUrgent(context, taken, (await this.#searches.get(taken)) ?? null);
    return true;
  }
}

/**
 * Null unless the earlier job with the same key is pending. Its end wakes this one (job-ends.ts).
 * The due time matters only after a crash at that moment.
 */
async function deferralOfSuccessor(context: WorkerContext, place: Located): Promise<Move | null> {
  const { keys } = context;
  const { job } = place;
  if (job.after === undefined || runsOf(job) > 0) return null;
  const status = await accessOf(context).read(keys.id(job.after), storedStatusOf);
  if (status === null) return null;
  const { state, group, dueMs } = status;
  // After a forced retry, the earlier job can wait behind this one in their group.
  if (state !== 'pending' || (job.limit === undefined && group === job.group)) return null;
  const { successorPauseMsMax } = QUEUE_LIMITS;
  const nowMs = Date.now();
  const pauseMs = Math.max(
    backoffMs(Math.max(0, Number(job.deferrals) || 0), DEFERRAL_PAUSE),
    Math.min(Number(dueMs) - nowMs || 0, successorPauseMsMax),
  );
  const move = defer(keys, place, { dueMs: nowMs + Math.ceil(pauseMs) }, nowMs);
  // A report of progress changes the status too, and must not make this write fail for ever.
  return along(move, [], hasState(keys.id(job.after), 'pending'));
}
