import { segment } from '../../work/index.ts';
import type { GroupLimit, Keys, StoredJob } from '../format/index.ts';

/*
 * A group with `groupConcurrency: N` is stored as N ordinary groups, its *lanes*. So the cluster
 * keeps the limit without a counter. A job's `group` is its lane, and its `limit` has the group
 * that the application gave.
 *
 * A delayed job has no lane, because it must not occupy one. The worker that finds it due puts
 * it into a lane. Workers also move a waiting job to a lane that has become free, and give it the
 * lane of a job with a lower priority (worker/lane-balancer.ts).
 */

const SEPARATOR = '\u001f';

/** The start of the names of all lanes of a group. */
export function laneStem(group: string): string {
  return group + SEPARATOR;
}

/** The prefix of the jobs that wait in any lane of a group. */
export function linesOf(keys: Keys, { group }: GroupLimit): string {
  return keys.lines + segment(laneStem(group));
}

export function stemOfLane(lane: string): string {
  return lane.slice(0, lane.lastIndexOf(SEPARATOR) + 1);
}

/** A job with a lower limit than others of its group must stay within its own lanes. */
export function fitsLane({ limit }: StoredJob, lane: string): boolean {
  return Number(lane.slice(stemOfLane(lane).length)) < (limit?.concurrency ?? 0);
}

export function isLane(group: string): boolean {
  return group.includes(SEPARATOR);
}

/** The group that the application gave. */
export function givenGroup({ group, limit }: Pick<StoredJob, 'group' | 'limit'>): string | null {
  return limit?.group ?? group;
}

/** A job as it is stored while it is delayed. */
export function withoutLane(job: StoredJob): StoredJob {
  return job.limit === undefined ? job : { ...job, group: null };
}

/** True for a job that must enter a lane before it may run. */
export function lacksLane(job: StoredJob): boolean {
  return job.group === null && limitOf(job) !== null;
}

/** Null if the job has no limit, or if somebody has made it unreadable. */
export function limitOf({ limit }: StoredJob): GroupLimit | null {
  return typeof limit?.group === 'string' && limit.concurrency >= 1 ? limit : null;
}

/** The group in which the job keeps a strict order; null for none. */
export function orderedGroupOf({ group, limit }: StoredJob): string | null {
  return limit === undefined ? group : null;
}
