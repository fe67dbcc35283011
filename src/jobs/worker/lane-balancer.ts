import type { Entry } from '../../client/index.ts';
import { sleepOrThrow } from '../../io/index.ts';
import {
  type GroupLimit,
  jobOf,
  type Located,
  placeOf,
  priorityOf,
  rankOf,
  type StoredJob,
} from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { byPrecedence, depthOf, endsOf } from '../records/depth.ts';
import { fitsLane, laneStem, limitOf, linesOf } from '../records/lanes.ts';
import { readableJob } from '../records/lookup.ts';
import { RACE_TRIES_MAX } from '../records/writes.ts';
import { accessOf, firstEntries, reserveWrite, type WorkerContext, write } from '../run/context.ts';
import { changeLane, enterLane, yieldLane } from '../transitions/moves.ts';
import { MAINTENANCE_MS_PER_READ } from './roles.ts';

/* Keeps all lanes of a group in use. ../records/lanes.ts explains them. */

/** A worker looks this often for jobs behind its running ones; less often with many groups. */
export const LANE_LOOK_MS = 1_000;
/** Before a job begins, its worker searches so many lanes for a higher priority. */
const SEARCHED_LANES_MAX = 4;

async function freeLanes(context: WorkerContext, limit: GroupLimit): Promise<string[]> {
  const { keys } = context;
  const { concurrency } = limit;
  const stem = laneStem(limit.group);
  const { entries } = await accessOf(context).range(
    { prefix: keys.busy(stem) },
    { keysOnly: true },
  );
  // Jobs with an earlier, higher limit may still use other lanes.
  if (entries.length >= concurrency) return [];
  const busy = new Set(entries.map(({ key }) => key));
  const free: string[] = [];
  const count = Math.min(concurrency - busy.size, MOVED_JOBS_MAX);
  for (let lane = 0; free.length < count; lane++)
    if (!busy.has(keys.busy(stem + lane))) free.push(stem + lane);
  return free;
}

/** Puts jobs that were delayed into lanes, and returns the number of those that had not moved. */
export async function assignLanes(
  context: WorkerContext,
  jobs: readonly Located[],
): Promise<number> {
  const { keys, random } = context;
  const groups = new Map<string, { limit: GroupLimit; places: Located[] }>();
  for (const place of jobs.toSorted((a, b) => byOrder(a.entry, b.entry))) {
    const limit = limitOf(place.job);
    if (limit === null) continue;
    const name = laneStem(limit.group) + limit.concurrency;
    groups.set(name, { limit, places: [...(groups.get(name)?.places ?? []), place] });
  }
  const outcomes = await Promise.all(
    Array.from(groups.values(), async ({ limit, places }) => {
      const free = await freeLanes(context, limit);
      const first = Math.floor(random() * limit.concurrency);
      const writes = places.map((place, at) => {
        const lane = free[at] ?? laneStem(limit.group) + ((first + at) % limit.concurrency);
        return reserveWrite(context, place.job.id, enterLane(keys, place, lane, Date.now()));
      });
      return await Promise.all(writes);
    }),
  );
  return outcomes.flat().filter(Boolean).length;
}

/** The waiting job of the same group that has the highest priority above this one's, or null. */
export async function findUrgent(context: WorkerContext, taken: Located): Promise<Located | null> {
  const { keys, random } = context;
  const { job } = taken;
  const limit = limitOf(job);
  const priority = priorityOf(placeOf(taken.entry.key));
  if (limit === null || job.group === null || priority === 1) return null;
  const stem = laneStem(limit.group);
  const first = Math.floor(random() * limit.concurrency);
  const length = Math.min(limit.concurrency, SEARCHED_LANES_MAX);
  const reads = Array.from({ length }, (_, at) => {
    const prefix = keys.line(stem + ((first + at) % limit.concurrency));
    const to = prefix + (priority === null ? '0' : rankOf(priority));
    return accessOf(context).range({ prefix, to }, { limit: 1 });
  });
  const [best] = (await Promise.all(reads)).flatMap(({ entries }) => entries).sort(byOrder);
  return fitting(job, readableJob(keys, best));
}

/** Near a quota, the jobs that handlers have added go first. Returns one from this job's line. */
export async function findDeeper(context: WorkerContext, taken: Located): Promise<Located | null> {
  const { keys } = context;
  if (taken.job.group === null) return null;
  const [key = ''] = (await endsOf(context, keys.line(taken.job.group))).sort(byPrecedence);
  if (depthOf(key) <= depthOf(taken.entry.key)) return null;
  return fitting(taken.job, await accessOf(context).read(key, readableJob));
}

/** The waiting job, if it may take the lane of `own`. */
export function fitting(own: StoredJob, other: Located | null): Located | null {
  if (other === null || other.job.id === own.id || own.group === null) return null;
  return fitsLane(other.job, own.group) ? other : null;
}

/** True if the taken job has given its lane to `found`, or to another urgent job. */
export async function yieldToUrgent(
  context: WorkerContext,
  taken: Located,
  found: Located | null,
): Promise<boolean> {
  const lane = taken.job.group;
  for (let urgent = found, searches = 1; urgent !== null && lane !== null; searches++) {
    if ((await write(context, yieldLane(context.keys, taken, lane, urgent))).succeeded) return true;
    urgent = searches < RACE_TRIES_MAX ? await findUrgent(context, taken) : null;
  }
  return false;
}

function byOrder(a: Pick<Entry, 'key'>, b: Pick<Entry, 'key'>): number {
  return placeOf(a.key) < placeOf(b.key) ? -1 : 1;
}

/** Moves jobs that wait in busy lanes to free ones. */
export class LaneBalancer {
  readonly #context: WorkerContext;
  /** The groups that are being looked at. True if another look must follow. */
  readonly #filling = new Map<string, boolean>();

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Call it when a job has left its lane. */
  async fill(limit: GroupLimit): Promise<void> {
    const { group, concurrency } = limit;
    if (concurrency === 1) return;
    if (this.#filling.has(group)) return void this.#filling.set(group, true);
    do this.#filling.set(group, false);
    while ((await this.#moveOne(limit)) || this.#filling.get(group) === true);
    this.#filling.delete(group);
  }

  /** An `add` does not look for a free lane, so its job can land behind a long run. */
  async keepFilling(running: () => Located[]): Promise<never> {
    const { clock, signal } = this.#context;
    for (let groups = 0; ;) {
      await sleepOrThrow(clock, Math.max(LANE_LOOK_MS, groups * MAINTENANCE_MS_PER_READ), signal);
      const limits = new Map(running().map(({ job }) => [job.limit?.group, limitOf(job)]));
      for (const limit of limits.values()) if (limit !== null) await this.fill(limit);
      groups = limits.size;
    }
  }

  /** False if no job can move. */
  async #moveOne(limit: GroupLimit): Promise<boolean> {
    const context = this.#context;
    const { keys } = context;
    let [group] = await freeLanes(context, limit);
    if (group === undefined) return false;
    const [entry] = await firstEntries(context, { prefix: linesOf(keys, limit) }, { limit: 1 });
    if (entry === undefined) return false;
    const waiting = jobOf(keys, entry);
    const own = limitOf(waiting);
    if (own?.concurrency !== limit.concurrency)
      [group] = own === null ? [] : await freeLanes(context, own);
    if (group === undefined) return false;
    await reserveWrite(context, waiting.id, changeLane(keys, { entry, job: waiting }, group));
    return true;
  }
}
