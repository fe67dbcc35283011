import type { StoredJob } from '../format/index.ts';

/*
 * A group with `groupConcurrency: N` is stored as N ordinary groups, its *lanes*. So the cluster
 * keeps the limit without a counter, and so does a worker of an earlier release. A job's `group` is
 * its lane, and its `limit` has the group that the application gave.
 *
 * A delayed job has no lane, because it must not occupy one. The worker that takes it puts it into
 * a lane. Workers also move a waiting job to a lane that has become free (worker/lane-upkeep.ts).
 */

const SEPARATOR = '\u001f';

/** The start of the names of all lanes of a group. */
export function laneStem(group: string): string {
  return group + SEPARATOR;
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
