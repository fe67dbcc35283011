import { KvError } from '../../../api/index.ts';
import type { CallOptions, Condition, Step, TxnRequest } from '../../../client/index.ts';
import { asPartial, failCommit, failPreparation } from '../../../client/internal.ts';
import { hasCode } from '../../failures.ts';
import {
  checkpointOf,
  encode,
  failureOf,
  type Keys,
  orderOf,
  pendingStatus,
  runsOf,
  type StoredFailure,
  statusOf,
} from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { type Found, findJob, type QueueStore, stateOf } from '../lookup.ts';
import { advance, dueAfter, enter, fenceOf, requeue, tidy, useReserve } from '../moves.ts';
import { type JobRows, readHistory, readRows } from '../timeline.ts';

/* Changes by an operator. The recipe, the command and the dashboard share this code. */

/** See `Queue.cancel`. Deleting the job's key breaks the fence of its worker. */
export function cancelJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return changePending(store, keys, id, calls, async (place) => {
    const history = place?.job.keepHistory && (await readHistory(store, keys, place, calls));
    const value = encode({
      cancelledFrom: place?.entry.key.slice(keys.root.length) ?? null,
      history,
    });
    const steps: Step[] = [
      ...forget(keys, id),
      { put: keys.cancelled + id, value, ttlMs: place?.job.keepMs ?? QUEUE_LIMITS.keepMs },
    ];
    if (place === null) return steps;
    const [{ key }, { group }] = [place.entry, place.job];
    steps.push({ delete: key });
    if (history !== undefined) steps.push(useReserve(keys, id));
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
  return changePending(store, keys, id, calls, async (place) => {
    if (place === null) return null;
    const { entry, job } = place;
    if (!['ready', 'delayed'].includes(stateOf(keys, entry.key))) return null;
    const steps = requeue(keys, entry.key, { ...job, dueMs });
    const name = job.sleep ?? job.retryingStep;
    if (name === undefined) return steps;
    const section = job.sleep === undefined ? 'retries' : 'steps';
    const put = keys.checkpointsOf(id, orderOf(entry.key), section) + name;
    const [row] = (await store.range(put, calls)).entries;
    return [
      ...steps,
      { put, value: encode({ atMs: Date.now(), ...(row && checkpointOf(keys, row)), dueMs }) },
    ];
  });
}

/** False if the job is not pending, or if there are no steps for it. */
async function changePending(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
  stepsFor: (place: Found['place']) => Promise<Step[] | null>,
): Promise<boolean> {
  const { retriesMax } = QUEUE_LIMITS;
  for (let retries = 0; retries < retriesMax; retries++) {
    const found = await findJob(store, keys, id, calls).catch((error: unknown) => {
      if (!hasCode(error, 'COMPACTED')) throw error;
    });
    if (found === undefined) continue;
    if (found?.status.state !== 'pending') return false;
    const success = await stepsFor(found.place);
    if (success === null) return false;
    const compares = [fenceOf(found.place ?? { entry: found.claim })];
    // A kept timeline must have each committed step, but fast steps must not prevent a cancel.
    if (found.place?.job.keepHistory && retries < retriesMax / 10)
      compares.push({
        key: { prefix: keys.checkpointsOf(id, null) },
        is: 'less',
        modRevision: found.revision + 1,
      });
    if (await commit(store, { compares, success }, calls)) return true;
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
  return await commit(store, { compares, success: [step] }, calls);
}

/** Options of `retry`. */
export interface RetryOptions extends CallOptions {
  /** Runs a failed step again although the handler has acted on its failure, as with a refund. */
  readonly force?: boolean;
}

/** See `Queue.retry`. The job gets its old place. */
export async function retryJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  options: RetryOptions,
): Promise<boolean> {
  const outcome = await tryRetry(store, keys, id, options);
  if (typeof outcome === 'boolean') return outcome;
  const [job, step] = [id, outcome.handled].map((name) => JSON.stringify(name));
  const said = `job ${job} ran more steps after step ${step} failed`;
  const advice =
    'they may have undone its work; inspect the job, then retry it with force or discard it';
  throw new KvError('INVALID_ARGUMENT', `${keys.what}: ${said}: ${advice}`);
}

async function tryRetry(
  store: QueueStore,
  keys: Keys,
  id: string,
  { force = false, ...calls }: RetryOptions,
): Promise<boolean | { handled: string }> {
  const [entry] = (await store.range(keys.failed + id, calls)).entries;
  if (entry === undefined) return false;
  const failure = failureOf(keys, entry);
  const rows = await readRows(store, keys, failure, calls);
  const handled = failure.failedSteps?.find((name) => isHandled(rows, name));
  if (handled !== undefined && !force) return { handled };
  const compares = [fenceOf({ entry })];
  const reopened = reopenSteps(keys, failure, rows, force);
  while (reopened.length > QUEUE_LIMITS.largeJobsMax) {
    const success = reopened.splice(-QUEUE_LIMITS.largeJobsMax).flat();
    if (!(await store.txn({ compares, success }, calls).catch(failPreparation)).succeeded)
      return false;
  }
  const { order, group, addedMs, keepMs, data, deaths, keepHistory, trace, lingerMs } = failure;
  const counts = { attempts: 0, runs: runsOf(failure), deaths };
  const job = {
    id,
    group,
    ...counts,
    addedMs,
    keepMs,
    dueMs: Date.now(),
    keepHistory,
    trace,
    lingerMs,
    data,
  };
  const success = [
    { delete: entry.key },
    { put: keys.id(id), value: pendingStatus(job, order) },
    enter(keys, group, [{ order, value: encode(job) }]),
    ...reopened.flat(),
  ];
  return await commit(store, { compares, success }, calls);
}

/** A checkpoint stores a failure only after the handler has acted on it. */
function isHandled({ steps, retries }: JobRows, name: string): boolean {
  return (
    steps.get(name)?.caught !== undefined &&
    (!retries.has(name) || retries.get(name)?.isHandled === true)
  );
}

/** The writes for each step that gets new attempts. A failure that the handler got over stays. */
function reopenSteps(
  keys: Keys,
  { id, order, failedSteps }: StoredFailure,
  rows: JobRows,
  force: boolean,
): Step[][] {
  const isReopened = (name: string): boolean => {
    const { outer = name } = rows.retries.get(name) ?? {};
    if (isHandled(rows, name)) return force && (failedSteps?.includes(outer) ?? true);
    return !rows.steps.has(name) || rows.steps.get(name)?.caught !== undefined;
  };
  return [...new Map([...rows.steps, ...rows.retries])]
    .filter(([name]) => isReopened(name))
    .map(([name, { atMs, errors = [] }]) => [
      { delete: keys.checkpointsOf(id, order) + name },
      {
        put: keys.checkpointsOf(id, order, 'retries') + name,
        value: encode({ atMs, attempts: 0, errors }),
      },
    ]);
}

/** Deletes a failed job and frees its id, also if one of its two keys was deleted by hand. */
export async function discardJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  const key = keys.failed + id;
  const [entry] = (await store.range(key, calls)).entries;
  const [claim] = (await store.range(keys.id(id), calls)).entries;
  const state = claim && statusOf(keys, claim).state;
  if (entry === undefined && state !== 'failed') return false;
  const compares: Condition[] = [
    { key, modRevision: entry?.modRevision ?? 0 },
    { key: keys.id(id), modRevision: claim?.modRevision ?? 0 },
  ];
  // After the deletion of its status, a newer job may have the id.
  const success = [{ delete: key }, ...((state ?? 'failed') === 'failed' ? forget(keys, id) : [])];
  return await commit(store, { compares, success }, calls);
}

/** Retries each failed job once unless it needs `force`, and returns their number. */
export function retryAllJobs(store: QueueStore, keys: Keys, calls: CallOptions): Promise<number> {
  return changeAllFailed(store, keys, calls, tryRetry);
}

/** Returns the number of discarded jobs. */
export function discardAllJobs(store: QueueStore, keys: Keys, calls: CallOptions): Promise<number> {
  return changeAllFailed(store, keys, calls, discardJob);
}

async function changeAllFailed(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
  change: typeof tryRetry,
): Promise<number> {
  const options = { ...calls, keysOnly: true, limit: QUEUE_LIMITS.movedJobsMax };
  let count = 0;
  const failWith = (error: unknown, mayHaveChanged = false): never => {
    const done = `at least ${count} jobs were changed: call again for the others`;
    throw count > 0 || mayHaveChanged ? asPartial(error, done) : error;
  };
  for (let from = keys.failed; ; ) {
    const ids: string[] = [];
    try {
      for await (const { key } of store.scan({ prefix: keys.failed, from }, options)) {
        ids.push(key.slice(keys.failed.length));
        from = `${key}\0`;
      }
    } catch (error) {
      failWith(error);
    }
    const ends = await Promise.allSettled(ids.map((id) => change(store, keys, id, calls)));
    count += ends.filter((end) => end.status === 'fulfilled' && end.value === true).length;
    const errors: unknown[] = ends.flatMap((end) =>
      end.status === 'rejected' ? [end.reason] : [],
    );
    // The fate of one request does not tell that of the others, so no error can be resolved.
    const doubt = errors.find((error) => Object(error).outcome === 'unknown');
    if (errors.length > 0) failWith(doubt ?? errors[0], doubt !== undefined);
    if (ids.length < options.limit) return count;
  }
}

/** Sends the write that does a call's work. False if its conditions fail. */
async function commit(
  store: QueueStore,
  request: TxnRequest,
  calls: CallOptions,
): Promise<boolean> {
  return (await store.txn(request, calls).catch(failCommit)).succeeded;
}

function forget(keys: Keys, id: string): Step[] {
  return [{ delete: keys.id(id) }, tidy(keys.checkpointsOf(id, null))];
}
