import type { CallOptions, Entry } from '../../../client/index.ts';
import {
  checkpointOf,
  failureOf,
  holderOf,
  jobOf,
  type Keys,
  orderOf,
  priorityOf,
  runsOf,
  statusOf,
} from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { everyKey, findJob, type JobState, prefixOf, type QueueStore, stateOf } from '../lookup.ts';

/* Jobs as an operator sees them. */

/** A job that has used all its attempts. */
export interface FailedJob<Data = unknown> {
  readonly id: string;
  readonly group: string | null;
  readonly data: Data;
  readonly attempts: number;
  /** The message of the last error. */
  readonly error: string;
  /** Null if that error had none. */
  readonly stack: string | null;
  /** Calls of the handler. */
  readonly runs: number;
  readonly addedAt: Date;
  readonly failedAt: Date;
}

/** Options of `failed`. */
export interface FailedOptions extends CallOptions {
  /** Default: 100. */
  readonly limit?: number;
  /** The id of the previous page's last job. */
  readonly after?: string;
}

/** A job in any state. A done job has only its id, its counts and its result. */
export interface ListedJob<Data = unknown> {
  readonly id: string;
  readonly state: JobState;
  readonly group: string | null;
  readonly priority: number | null;
  readonly data: Data | undefined;
  readonly result: unknown;
  /** Attempts, and calls of the handler, that have ended. */
  readonly attempts: number;
  readonly runs: number;
  readonly addedAt: Date | null;
  /** Null unless it is delayed. */
  readonly dueAt: Date | null;
  readonly failedAt: Date | null;
  /** The name of the sleep that delays it. */
  readonly sleep: string | null;
  /** The last failure, also of a job that will run again. */
  readonly error: string | null;
  readonly stack: string | null;
}

/** The result of `inspect`. */
export interface JobDetails<Data = unknown> extends ListedJob<Data> {
  readonly progress: unknown;
  /** `HOST:PID` of the living worker that runs it. */
  readonly worker: string | null;
  /** Oldest first. */
  readonly checkpoints: readonly {
    readonly name: string;
    readonly at: Date;
    /** `{ caught }` after an error that the handler has caught. */
    readonly value: unknown;
    /** Null unless it is a sleep. */
    readonly dueAt: Date | null;
  }[];
}

/** Options of `list`. */
export interface ListOptions extends CallOptions {
  /** Default: 100. */
  readonly limit?: number;
  /** The `next` of the previous page. */
  readonly after?: string;
}

/** The result of `list`. */
export interface JobPage<Data = unknown> {
  readonly jobs: ListedJob<Data>[];
  /** Null on the last page. Earlier pages may be short, or even empty. */
  readonly next: string | null;
}

/** In the order of their ids. */
export async function* failedJobs(
  store: QueueStore,
  keys: Keys,
  { after, ...options }: FailedOptions & { readonly limit: number },
): AsyncGenerator<FailedJob> {
  const from = after === undefined ? keys.failed : `${keys.failed}${after}\0`;
  for await (const entry of store.scan({ prefix: keys.failed, from }, options)) {
    const job = failureOf(keys, entry);
    const { id, group, data, attempts, error, stack = null, addedMs, failedMs } = job;
    const [addedAt, failedAt] = [new Date(addedMs), new Date(failedMs)];
    yield { id, group, data, attempts, error, stack, runs: runsOf(job), addedAt, failedAt };
  }
}

/** See `Queue.list`. The cost of a page does not depend on the length of the queue. */
export async function listJobs(
  store: QueueStore,
  keys: Keys,
  state: JobState,
  { after, limit = QUEUE_LIMITS.listedJobs, ...calls }: ListOptions,
): Promise<JobPage> {
  const { idsPerDoneJob, listedJobs, listedCharactersMax } = QUEUE_LIMITS;
  const prefix = prefixOf(keys, state);
  const from = after === undefined ? prefix : `${prefix}${after}\0`;
  const readsMax = state === 'done' ? Math.max(limit, listedJobs) * idsPerDoneJob : limit;
  const jobs: ListedJob[] = [];
  let [reads, characters, next] = [0, 0, ''];
  for await (const entry of store.scan({ prefix, from }, { ...calls, limit: readsMax + 1 })) {
    const isFull = jobs.length === limit || characters >= listedCharactersMax;
    if (isFull || reads++ === readsMax) return { jobs, next };
    const job = state === 'done' ? doneJob(keys, entry) : listedJob(keys, entry);
    if (job !== null) jobs.push(job);
    characters += entry.value.length;
    next = entry.key.slice(prefix.length);
  }
  return { jobs, next: null };
}

/** See `Queue.inspect`. */
export async function inspectJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<JobDetails | null> {
  const found = await findJob(store, keys, id, calls);
  if (found === null) return null;
  const { claim, status, place, revision } = found;
  if (place === null) {
    const done = doneJob(keys, claim);
    return done && { ...done, progress: undefined, worker: null, checkpoints: [] };
  }
  const { entry } = place;
  const job = listedJob(keys, entry);
  const options = { ...calls, revision };
  const order = job.state === 'failed' ? failureOf(keys, entry).order : orderOf(entry.key);
  const prefix = keys.checkpointsOf(id, order);
  const stored: Entry[] = [];
  for await (const each of everyKey(store, prefix, options)) stored.push(each);
  stored.sort((a, b) => a.createRevision - b.createRevision);
  const checkpoints = stored.map((each) => {
    const { atMs, caught, value = caught && { caught }, dueMs } = checkpointOf(keys, each);
    const dueAt = dueMs === undefined ? null : new Date(dueMs);
    return { name: each.key.slice(prefix.length), at: new Date(atMs), value, dueAt };
  });
  const [name] = entry.key.slice(keys.taken.length).split('/');
  const [holder] =
    job.state === 'running' ? (await store.range(keys.workers + name, options)).entries : [];
  const worker = holder === undefined ? null : holderOf(keys, holder);
  return {
    ...job,
    progress: status.state === 'pending' ? status.progress : undefined,
    worker,
    checkpoints,
  };
}

function listedJob(keys: Keys, entry: Entry): ListedJob {
  const state = stateOf(keys, entry.key);
  const failure = state === 'failed' ? failureOf(keys, entry) : null;
  const job = failure ?? jobOf(keys, entry);
  const { id, group, data, attempts, error = null, stack = null, sleep = null } = job;
  return {
    id,
    state,
    group,
    priority: priorityOf(failure?.order ?? orderOf(entry.key)),
    data,
    result: undefined,
    attempts,
    runs: runsOf(job),
    addedAt: new Date(job.addedMs),
    dueAt: state === 'delayed' ? new Date(keys.dueMsOf(entry.key)) : null,
    failedAt: failure && new Date(failure.failedMs),
    sleep: state === 'delayed' ? sleep : null,
    error,
    stack: error === null ? null : stack,
  };
}

/** Null for the id of an unfinished job. */
function doneJob(keys: Keys, claim: Entry): ListedJob | null {
  const status = statusOf(keys, claim);
  if (status.state !== 'done') return null;
  return {
    id: claim.key.slice(keys.id('').length),
    state: 'done',
    group: null,
    priority: null,
    data: undefined,
    result: status.result,
    attempts: status.attempts,
    runs: runsOf(status),
    addedAt: null,
    dueAt: null,
    failedAt: null,
    sleep: null,
    error: null,
    stack: null,
  };
}
