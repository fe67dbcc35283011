import type { Entry } from '../../client/index.ts';
import { isContender } from '../../client/internal.ts';

/** A worker's own key, and the notes on its lease. */
const WORKER_KEY = /queue\/[^/]+\/(worker|control\/(worker|running|idle))\/[0-9a-f]{12,}(\/|$)/;

/** True for a key that says that a process is at work: a lock, a claim of `once` or a worker. */
export function isHeld(entry: Entry<'bytes'>): boolean {
  const { key, value, lease } = entry;
  if (lease === undefined) return false;
  const claim = Buffer.from(`{"state":"running","owner":"${lease.toString(16)}-`);
  const isClaim = claim.equals(value.subarray(0, claim.length));
  return isClaim || isContender(entry) || WORKER_KEY.test(Buffer.from(key).toString());
}
