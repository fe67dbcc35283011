import { KvError } from '../../../api/index.ts';
import type { CallOptions, Step } from '../../../client/index.ts';
import { hasCode } from '../../failures.ts';
import {
  encode,
  failureOf,
  type Keys,
  orderOf,
  pendingStatus,
  runsOf,
  type StoredFailure,
} from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { type Found, findJob, type QueueStore, stateOf } from '../lookup.ts';
import { advance, dueAfter, enter, fenceOf, requeue, tidy } from '../moves.ts';

/* Changes by an operator. The recipe, the command and the dashboard share this code. */

/** See `Queue.cancel`. Deleting the job's key breaks the fence of its worker. */
export function cancelJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return changePending(store, keys, id, calls, (place) => {
    const value = encode({ cancelledFrom: place?.entry.key.slice(keys.root.length) ?? null });
    const steps: Step[] = [
      ...forget(keys, id),
      { put: keys.cancelled + id, value, ttlMs: place?.job.keepMs ?? QUEUE_LIMITS.keepMs },
    ];
    if (place === null) return steps;
    const [{ key }, { group }] = [place.entry, place.job];
    steps.push({ delete: key });
    if (group === null || stateOf(keys, key) === 'waiting') return steps;
    return [...steps, advance(keys, group, { stem: orderOf(key), inGroup: null })];
  });
}

/** See `Queue.reschedule`. */
export function rescheduleJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  delayMs: number,
  calls: CallOptions,
): Promise<boolean> {
  const dueMs = dueAfter(delayMs);
  return changePending(store, keys, id, calls, (place) => {
    if (place === null) return null;
    const { entry, job } = place;
    if (!['ready', 'delayed'].includes(stateOf(keys, entry.key))) return null;
    const steps = requeue(keys, entry.key, { ...job, dueMs });
    if (job.sleep === undefined) return steps;
    const put = keys.checkpointsOf(id, orderOf(entry.key)) + job.sleep;
    return [...steps, { put, value: encode({ atMs: Date.now(), dueMs }) }];
  });
}

/** False if the job is not pending, or if there are no steps for it. */
async function changePending(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
  stepsFor: (place: Found['place']) => Step[] | null,
): Promise<boolean> {
  const { retriesMax } = QUEUE_LIMITS;
  for (let retries = 0; retries < retriesMax; retries++) {
    const found = await findJob(store, keys, id, calls).catch((error: unknown) => {
      if (!hasCode(error, 'COMPACTED')) throw error;
    });
    if (found === undefined) continue;
    if (found?.status.state !== 'pending') return false;
    const success = stepsFor(found.place);
    if (success === null) return false;
    const compares = [fenceOf(found.place ?? { entry: found.claim })];
    if ((await store.txn({ compares, success }, calls)).succeeded) return true;
  }
  const said = `job ${JSON.stringify(id)} moved on in each of ${retriesMax} tries`;
  throw new KvError('CONFLICT', `${keys.what}: ${said}: pause the queue first`);
}

/** Stops or resumes the taking of jobs. False if the queue was in that state already. */
export async function setPaused(
  store: QueueStore,
  { paused: key }: Keys,
  isPaused: boolean,
  calls: CallOptions,
): Promise<boolean> {
  const compares = [{ key, is: isPaused ? 'equal' : 'greater', version: 0 } as const];
  const step = isPaused ? { put: key, value: encode({ pausedMs: Date.now() }) } : { delete: key };
  return (await store.txn({ compares, success: [step] }, calls)).succeeded;
}

/** Gives a failed job new attempts and its old place. False if no such job has failed. */
export function retryJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return removeFailed(store, keys, id, calls, (failure) => {
    const { order, group, addedMs, keepMs, data, deaths } = failure;
    const counts = { attempts: 0, runs: runsOf(failure), deaths };
    const job = { id, group, ...counts, addedMs, keepMs, dueMs: Date.now(), data };
    return [
      { put: keys.id(id), value: pendingStatus(job, order) },
      enter(keys, group, [{ order, value: encode(job) }]),
    ];
  });
}

/** Deletes a failed job and frees its id. False if no such job has failed. */
export function discardJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return removeFailed(store, keys, id, calls, () => forget(keys, id));
}

/** Retries each failed job once, and returns their number. */
export function retryAllJobs(store: QueueStore, keys: Keys, calls: CallOptions): Promise<number> {
  return changeAllFailed(store, keys, calls, retryJob);
}

/** Returns the number of discarded jobs. */
export function discardAllJobs(store: QueueStore, keys: Keys, calls: CallOptions): Promise<number> {
  return changeAllFailed(store, keys, calls, discardJob);
}

async function changeAllFailed(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
  change: typeof retryJob,
): Promise<number> {
  const options = { ...calls, keysOnly: true, limit: QUEUE_LIMITS.movedJobsMax };
  for (let [count, from] = [0, keys.failed]; ; ) {
    const ids: string[] = [];
    for await (const { key } of store.scan({ prefix: keys.failed, from }, options)) {
      ids.push(key.slice(keys.failed.length));
      from = `${key}\0`;
    }
    const changed = await Promise.all(ids.map((id) => change(store, keys, id, calls)));
    count += changed.filter(Boolean).length;
    if (ids.length < options.limit) return count;
  }
}

function forget(keys: Keys, id: string): Step[] {
  return [{ delete: keys.id(id) }, tidy(keys.checkpointsOf(id, null))];
}

async function removeFailed(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
  stepsFor: (failure: StoredFailure) => Step[],
): Promise<boolean> {
  const key = `${keys.failed}${id}`;
  const [entry] = (await store.range(key, calls)).entries;
  if (entry === undefined) return false;
  const compares = [{ key, modRevision: entry.modRevision }];
  const success = [{ delete: key }, ...stepsFor(failureOf(keys, entry))];
  return (await store.txn({ compares, success }, calls)).succeeded;
}
