import type { Span, Step } from '../../client/index.ts';
import { encode, type Keys } from '../format/index.ts';
import { isLane } from '../records/lanes.ts';

/*
 * The steps that keep a group in order. The cluster chooses their branches, so producers and
 * workers never conflict.
 */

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
  const busy = keys.busy(group);
  const line = keys.line(group);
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
      failure: [{ move: span, to: keys.ready, limit: 1 }, ...also],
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
