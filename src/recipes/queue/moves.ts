import type { Condition, Span, Step } from '../../client/index.ts';
import {
  encode,
  type Keys,
  type Located,
  orderOf,
  pendingStatus,
  type StoredJob,
} from '../format/index.ts';
import { RECIPE_LIMITS } from '../limits.ts';
import { isLane, withoutLane } from './lanes.ts';

/*
 * The steps that move jobs and keep a group in order. The cluster chooses their branches, so
 * producers and workers never conflict.
 */

/** True while the job has not moved. Each write for a job has this condition. */
export function fenceOf({ entry }: Pick<Located, 'entry'>): Condition {
  return { key: entry.key, modRevision: entry.modRevision };
}

/** Stores a changed job as delayed, or as ready if it is due. Its group stays busy, but no lane. */
export function requeue(keys: Keys, from: string, given: StoredJob): Step[] {
  const { id, group, dueMs = 0 } = given;
  const [order, isDelayed] = [orderOf(from), dueMs > Date.now()];
  const to = (isDelayed ? keys.dueAt(dueMs) : keys.ready) + order;
  const job = isDelayed ? withoutLane(given) : given;
  const leaves = group !== null && job.group === null;
  return [
    ...(to === from ? [] : [{ delete: from }]),
    { put: to, value: encode({ ...job, aloneIn: undefined }) },
    { put: keys.id(id), value: pendingStatus(job, order) },
    ...(leaves ? [advance(keys, group, { stem: order, inGroup: null })] : []),
  ];
}

/** Deletes a job's id and its rows. */
export function forget(keys: Keys, id: string): Step[] {
  return [{ delete: keys.id(id) }, tidy(keys.checkpointsOf(id, null))];
}

/**
 * Deletes the deduplication key of a job, unless a newer job has it. A successor gives it back to
 * the job that it waits for. Null if the job has no key.
 */
export function freeKey(
  keys: Keys,
  { id, deduplication, after }: StoredJob,
): { compares: Condition[]; success: Step[] } | null {
  if (deduplication === undefined) return null;
  const key = keys.unique + deduplication;
  const step =
    after === undefined ? { delete: key } : { put: key, value: encode({ jobId: after }) };
  return { compares: [{ key, value: encode({ jobId: id }) }], success: [step] };
}

/** A job that no longer waits for anything. */
export function woken(job: StoredJob): StoredJob {
  const dueMs = job.dueMs === undefined ? undefined : Math.min(job.dueMs, Date.now());
  const waits = { sleep: undefined, retryingStep: undefined, waitsFor: undefined };
  return { ...job, dueMs, ...waits, suspendedBy: undefined };
}

/** The key of the mark that a job's suspension has left. See worker/recent-suspensions.ts. */
export function markOfSuspension(keys: Keys, { id, suspendedBy }: StoredJob): string | null {
  return suspendedBy === undefined ? null : `${keys.suspended}${suspendedBy}/${id}`;
}

/** The step that writes that mark, if there is one. */
export function markSuspension(keys: Keys, job: StoredJob): Step[] {
  const put = markOfSuspension(keys, job);
  return put === null ? [] : [{ put, value: encode({ suspendedMs: Date.now() }) }];
}

/** The step that deletes that mark, if there is one. */
export function unmark(keys: Keys, job: StoredJob): Step[] {
  const key = markOfSuspension(keys, job);
  return key === null ? [] : [{ delete: key }];
}

/** Lets the group of a running job wait for its functions. See worker/stopping-runs.ts. */
export function holdGroup(keys: Keys, { entry, job }: Located, graceMs: number): Step[] {
  if (job.group === null || graceMs === 0) return [];
  const put = keys.stopping + entry.key.slice(keys.taken.length);
  const ttlMs = Math.max(Math.ceil(graceMs), RECIPE_LIMITS.ttlMsMin);
  return [{ put, value: encode({ group: job.group }), ttlMs }, useReserve(keys, job.id)];
}

/** Deletes a key that never exists. A full store then accepts the command, as a worker's. */
export function useReserve(keys: Keys, id: string): Step {
  return { delete: keys.noticesOf(id) };
}

/** Deletes a prefix. A plain deletion would hold the history for an hour (decision 0024). */
export function tidy(prefix: string): Step {
  return {
    txn: { compares: [{ key: { prefix }, version: 0 }], failure: [{ delete: { prefix } }] },
  };
}

/** The wall time after a caller's delay, which may be negative or fractional. */
export function dueAfter(delayMs: number): number {
  return Date.now() + Math.max(0, Math.ceil(delayMs));
}

/** A job's value with its place in the queue. */
export interface Placed {
  readonly order: string;
  readonly value: string;
}

/** One job or more, in order. */
export type Several = readonly [Placed, ...Placed[]];

/** Makes a job ready, or puts it into the line of its group. */
export function enter(keys: Keys, group: string | null, jobs: Several): Step {
  if (group === null) return put(keys.ready, jobs[0]);
  const [busy, line] = [keys.busy(group), keys.line(group)];
  return {
    txn: {
      // The line also shows a busy group, if somebody has deleted its mark.
      compares: [
        { key: busy, version: 0 },
        { key: { prefix: line }, version: 0 },
      ],
      success: [{ put: busy, value: encode({}) }, ...firstReady(keys, line, jobs)],
      failure: jobs.map((job) => put(line, job)),
    },
  };
}

/** The jobs whose keys the same command writes. */
export interface Touched {
  /** Their orders are `STEM` or `STEM-INDEX`, and no other order begins with this stem. */
  readonly stem: string;
  /** The new ones in the group that goes on. */
  readonly inGroup: Several | null;
}

/**
 * Lets the next job of a group run, or frees the group. A command may write each key only once,
 * and a `move` counts for its whole span. So the spans leave out the orders of touched jobs, and
 * all orders with a priority. Only a lane has such jobs, so its command must add none.
 */
export function advance(keys: Keys, group: string, touched: Touched | null): Step {
  const line = keys.line(group);
  const next = (span: Span, orElse: readonly Step[], also: readonly Step[] = []): Step => ({
    txn: {
      compares: [{ key: span, version: 0 }],
      success: orElse,
      failure: [{ move: span, to: keys.ready }, ...also],
    },
  });
  const free = [{ delete: keys.busy(group) }];
  if (touched === null) return next({ prefix: line }, free);
  const { stem, inGroup } = touched;
  const before = { prefix: line, from: isLane(group) ? line : `${line}0`, to: `${line}${stem}` };
  if (inGroup === null)
    return next(before, [next({ prefix: line, from: `${line}${stem}.` }, free)]);
  const lined = inGroup.map((job) => put(line, job));
  return next(before, firstReady(keys, line, inGroup), lined);
}

function firstReady(keys: Keys, line: string, jobs: Several): Step[] {
  return jobs.map((job, at) => put(at === 0 ? keys.ready : line, job));
}

function put(prefix: string, { order, value }: Placed): Step {
  return { put: `${prefix}${order}`, value };
}
