import type { Step, TxnRequest } from '../../client/index.ts';
import { encode, type Keys, orderOf } from '../format/index.ts';
import { QUEUE_LIMITS } from './limits.ts';

/* Repairs a group beside running producers and workers. Workers and `undo` share this code. */

interface Found {
  readonly key: string;
  readonly modRevision: number;
}

/** A group's keys at one revision. */
export interface Group {
  readonly line: string;
  /** Its revision is 0 if it is missing. */
  busy: Found;
  /** The oldest job in the line. */
  first: Found | null;
  /** Jobs that are ready, taken, or wait for their next attempt. A sound group has one. */
  readonly active: Found[];
}

/** The group of this mark, before any of its keys is found. */
export function emptyGroup(keys: Keys, key: string): Group {
  const line = `${keys.lines}${key.slice(keys.busy('').length)}/`;
  return { line, busy: { key, modRevision: 0 }, first: null, active: [] };
}

/** The next repair; null if exactly the oldest job may run. Look again after each repair. */
export function repairOf(keys: Keys, { line, busy, first, active }: Group): TxnRequest | null {
  const move = ({ key }: Found, to: string): Step => ({ move: key, to: to + orderOf(key) });
  const mark = markOf(busy.key);
  if (busy.modRevision === 0) return { success: [mark] };
  const [oldest, ...others] = active.sort((a, b) => (orderOf(a.key) < orderOf(b.key) ? -1 : 1));
  if (oldest === undefined) {
    return first === null
      ? { compares: [busy, { key: { prefix: line }, version: 0 }], success: [{ delete: busy.key }] }
      : { compares: [busy, first], success: [mark, move(first, keys.ready)] };
  }
  // Moving a taken job breaks its fence, so that run commits nothing.
  if (others.length > 0)
    return { success: others.slice(0, QUEUE_LIMITS.largeJobsMax).map((job) => move(job, line)) };
  const isAhead = first !== null && orderOf(first.key) < orderOf(oldest.key);
  if (!isAhead || oldest.key.startsWith(keys.taken)) return null;
  return { compares: [oldest, first], success: [move(oldest, line), move(first, keys.ready)] };
}

/** The step that marks a group as busy. */
export function markOf(busy: string): Step {
  return { put: busy, value: encode({}) };
}
