import type { CallOptions, Entry } from '../../client/index.ts';
import { jobOfIdleMark, readIdleMark } from '../actions/idle-jobs.ts';
import { RetryPlan } from '../actions/retry-plan.ts';
import {
  failureOf,
  historyOf,
  type JobAddress,
  jobOf,
  type Keys,
  NEVER_MS,
  orderOf,
  placeFor,
  priorityOf,
  processOf,
  runsOf,
  STORED_NAMES_MAX,
  type StoredHistory,
  type StoredJob,
  statusOf,
} from '../format/index.ts';
import { givenGroup } from '../records/lanes.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import {
  Access,
  EXAMINED_KEYS_MAX,
  findJob,
  type JobState,
  LISTED_CHARACTERS_MAX,
  prefixOf,
  type QueueStore,
  stateOf,
  workerOf,
} from '../records/lookup.ts';
import { lacksData, withData } from '../records/separate-data.ts';
import {
  filled,
  readRows,
  shownEntry,
  type TimelineEntry,
  timelineOf,
} from '../records/timeline.ts';
import { IDLE_CALLS_MIN, IDLE_RUNS_MIN } from '../steps/idle-run.ts';
import { lastFailureOf } from '../transitions/wait-reason.ts';
import { matchesError } from './failures.ts';
import { withLostWaits, withoutLosers } from './lost-waits.ts';
import { newestJobs, type Position } from './newest.ts';
import { NOT_RUNNING, type RunningFields, runReader } from './runs.ts';

/* Jobs as an operator sees them. */

/** A page of done jobs, or one with a filter, reads so many jobs before it ends early. */
const SEARCH = { perJob: 10, min: 2_000 };
const IDLE_CURSOR = /^(?:newest\/\/)?idle\/(.+)$/s;

/** A job that has used all its attempts. */
export interface FailedJob<Data = unknown> {
  readonly id: string;
  /** Absent unless `add` gave one. */
  readonly name?: string;
  readonly group: string | null;
  readonly data: Data;
  readonly attempts: number;
  /** The message of the last error. */
  readonly error: string;
  /** Null if that error had none. */
  readonly stack: string | null;
  /** The other JSON fields of that error, such as `response`; null for none. */
  readonly errorFields: Readonly<Record<string, unknown>> | null;
  /** Calls of the handler. */
  readonly runs: number;
  readonly addedAt: Date;
  readonly failedAt: Date;
}

/** Options of `failed`. */
export interface FailedOptions extends CallOptions {
  /** Jobs in the page, up to 10,000. Default: 100. */
  readonly limit?: number;
  /** The id of the previous page's last job. */
  readonly after?: string;
}

/** A job in any state. Without `keepHistory`, a done job has only its id, counts and result. */
export interface ListedJob<Data = unknown> extends RunningFields {
  readonly id: string;
  /** Absent unless `add` gave one. */
  readonly name?: string;
  readonly state: JobState;
  readonly group: string | null;
  readonly priority: number | null;
  readonly data: Data | undefined;
  readonly result: unknown;
  /** The attempts that have ended. */
  readonly attempts: number;
  /** The calls of the handler that have ended. */
  readonly runs: number;
  readonly addedAt: Date | null;
  /** Null unless it is delayed, and while it waits for an event without a timeout. */
  readonly dueAt: Date | null;
  readonly failedAt: Date | null;
  /** The time at which a job with `keepHistory` was done or cancelled. */
  readonly endedAt: Date | null;
  /** The events that a delayed job waits for; at most 20 names. */
  readonly waitsFor: readonly string[];
  /** The name of the step whose next attempt it waits for. */
  readonly retryingStep: string | null;
  /** The id of a job with the same deduplication key that must end first. Absent for none. */
  readonly after?: string;
  /** The name of the sleep that delays it. */
  readonly sleep: string | null;
  /** The last failure, also of a job that will run again, or the cause of an unusual wait. */
  readonly error: string | null;
  /** The time of that failure. Absent for none. */
  readonly errorAt?: Date;
  readonly stack: string | null;
  /**
   * The other JSON fields of that error, such as `response`; null for none. They may hold secrets.
   */
  readonly errorFields: Readonly<Record<string, unknown>> | null;
  /** The job that has added this one with `child`, as `{ queue, id }`. */
  readonly parent: JobAddress | null;
}

/** The result of `inspect`. */
export interface JobDetails<Data = unknown> extends ListedJob<Data> {
  /** The value of the handler's last call of `progress`. */
  readonly progress: unknown;
  /** `HOST:PID` of the living worker that runs it. */
  readonly worker: string | null;
  /** Its steps, sleeps and events, oldest first. */
  readonly timeline: readonly TimelineEntry[];
  /**
   * The entries that it waits for. Those in `sleep`, `retryingStep` and `waitsFor` are first. The
   * losers of `Promise.race` are among them, and those of `race` only if nothing else is left.
   */
  readonly waits: readonly TimelineEntry[];
  /** A failed job's choices for `from`. `retry` needs `from` or `force` if one is in doubt. */
  readonly failedSteps: readonly { readonly name: string; readonly isInDoubt: boolean }[];
  /** @deprecated Use `timeline`. */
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
  /**
   * Begins with the job that entered the state last. Give it for each page. See
   * docs/reference/JOBS.md#lists.
   */
  readonly newestFirst?: boolean;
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
  { after, limit, ...calls }: FailedOptions & { readonly limit: number },
): AsyncGenerator<FailedJob> {
  const queue = new Access(store, keys, calls);
  for await (const entry of queue.scan(keys.failed, { after, limit })) {
    const job = failureOf(keys, entry);
    const { id, order, attempts, error, stack = null } = job;
    const { data } = await withData(queue, job, order);
    const failure = { attempts, error, stack, errorFields: filled(job.errorFields) };
    const times = { addedAt: new Date(job.addedMs), failedAt: new Date(job.failedMs) };
    yield { id, ...namesOf(job), data, ...failure, runs: runsOf(job), ...times };
  }
}

/**
 * See `Queue.list`. In the order of the keys, the cost of a page does not depend on the length of
 * the queue. `filter` is one of `matchesError`.
 */
export async function listJobs(
  store: QueueStore,
  keys: Keys,
  state: JobState,
  { after, newestFirst, limit = QUEUE_LIMITS.listedJobs, ...calls }: ListOptions,
  filter: string | null = null,
): Promise<JobPage> {
  const prefix = prefixOf(keys, state);
  const queue = new Access(store, keys, calls);
  const hasEnded = state === 'done' || state === 'cancelled';
  const isSearch = hasEnded || filter !== null;
  const readsMax = isSearch ? Math.max(SEARCH.perJob * limit, SEARCH.min) : limit;
  const runOf = runReader(queue);
  const jobs: ListedJob[] = [];
  let reads = 0;
  let characters = 0;
  let next = '';
  let passed = 0;
  async function* positions(): AsyncGenerator<Position> {
    const [, lastIdle] = (state === 'delayed' && IDLE_CURSOR.exec(after ?? '')) || [];
    if (lastIdle === undefined && newestFirst) yield* newestJobs(queue, state, { after, limit });
    else if (lastIdle === undefined) {
      for await (const entry of queue.scan(prefix, { after, limit: readsMax + 1 }))
        yield { entry, cursor: entry.key.slice(prefix.length) };
    }
    if (state !== 'delayed') return;
    // The idle jobs follow the other delayed ones.
    for await (const mark of queue.scan(keys.idle, { after: lastIdle, keysOnly: true })) {
      const cursor = `${newestFirst ? 'newest//' : ''}idle/${mark.key.slice(keys.idle.length)}`;
      yield { cursor, entry: await jobOfIdleMark(queue, mark) };
    }
  }
  for await (const { entry, cursor } of positions()) {
    const isFull = jobs.length === limit || characters >= LISTED_CHARACTERS_MAX;
    const isAtLimit = entry === null ? passed++ === EXAMINED_KEYS_MAX : reads++ === readsMax;
    if (isFull || isAtLimit) return { jobs, next };
    next = cursor;
    if (entry === null) continue;
    const pending = hasEnded ? null : await readListed(queue, entry);
    const job = pending?.job ?? endedJob(keys, entry);
    // A job that has ended since the scan has lost its separate data.
    const isGone = pending?.lacksData === true && (await queue.count(entry.key)) === 0;
    if (
      job?.state === state &&
      !isGone &&
      (filter === null || matchesError(job.error ?? '', filter))
    )
      jobs.push(state === 'running' ? { ...job, ...(await runOf(entry)) } : job);
    characters += pending?.characters ?? entry.value.length;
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
  const present = new Access(store, keys, calls);
  const found = await findJob(present, id);
  if (found?.place == null) {
    const last = found?.claim ?? (await present.get(keys.cancelled + id));
    if (last === null) return null;
    const ended = endedJob(keys, last);
    const timeline = historyOf(keys, last)?.timeline.map((each) => shownEntry(each, false)) ?? [];
    const none = { waits: [], failedSteps: [], checkpoints: [] };
    return ended && { ...ended, progress: undefined, worker: null, timeline, ...none };
  }
  const { status, place, revision } = found;
  const { entry } = place;
  const queue = present.at(revision);
  const { job, failure, order } = await readListed(queue, entry);
  const rows = await readRows(queue, { id, order });
  const stored = [...rows.steps].sort(([, a], [, b]) => a.createRevision - b.createRevision);
  const checkpoints = stored.map(([name, row]) => {
    const at = new Date(row.atMs);
    if (row.dueMs !== undefined) return { name, at, value: row.value, dueAt: new Date(row.dueMs) };
    const { caught, value = caught && { caught } } = row;
    return { name, at, value, dueAt: null };
  });
  const isRunning = job.state === 'running';
  const holder = keys.workers + workerOf(keys, entry.key);
  const worker = isRunning ? await queue.read(holder, processOf) : null;
  const shown = isRunning ? { ...job, ...(await runReader(queue)(entry)) } : job;
  const entries = timelineOf(rows).map((each) => shownEntry(each, failure === null));
  const timeline = withLostWaits(entries, job);
  const { open = [], inDoubt = [] } = failure === null ? {} : new RetryPlan(failure, rows);
  return {
    ...shown,
    ...(isRunning && { waitsFor: eventsOfWideRun(timeline) }),
    progress: status.state === 'pending' ? status.progress : failure?.progress,
    worker,
    timeline,
    waits: waitsOf(shown, timeline),
    failedSteps: open.map((name) => ({ name, isInDoubt: inDoubt.includes(name) })),
    checkpoints,
  };
}

/** A job with many calls can wait in its worker's memory, so its own value names no events. */
function eventsOfWideRun(timeline: readonly TimelineEntry[]): string[] {
  const events = timeline.filter(({ kind, child }) => kind === 'event' || child !== null);
  const isOpen = (entry: TimelineEntry): boolean => entry.state === 'waiting' && entry.isAwaited;
  const awaited = events.length < IDLE_CALLS_MIN ? [] : events.filter(isOpen);
  return awaited.slice(0, STORED_NAMES_MAX).map(({ name }) => name);
}

/** Nothing records the losers of `Promise.race`, but the newest wait is least likely to be one. */
function waitsOf(job: ListedJob, timeline: readonly TimelineEntry[]): TimelineEntry[] {
  const named = [job.sleep, job.retryingStep, ...job.waitsFor];
  const isRunning = ({ kind, name }: TimelineEntry): boolean =>
    kind === 'step' && job.runningSteps.some((step) => step.name === name);
  return timeline
    .filter((entry) => entry.isAwaited && entry.race === undefined && !isRunning(entry))
    .reverse()
    .sort((a, b) => Number(named.includes(b.name)) - Number(named.includes(a.name)));
}

function namesOf(
  job: Pick<StoredJob, 'name' | 'group' | 'limit'>,
): Pick<ListedJob, 'name' | 'group'> {
  return { ...(job.name !== undefined && { name: job.name }), group: givenGroup(job) };
}

/** A job that has not ended, and the length of all that was read for it. */
async function readListed(queue: Access, entry: Entry) {
  const { keys } = queue;
  const failure = stateOf(keys, entry.key) === 'failed' ? failureOf(keys, entry) : null;
  const stored = failure ?? jobOf(keys, entry);
  const order = failure?.order ?? orderOf(entry.key);
  const whole = await withData(queue, stored, order);
  const separate = lacksData(stored) ? (JSON.stringify(whole.data)?.length ?? 0) : 0;
  const idle = runsOf(stored) >= IDLE_RUNS_MIN ? (await readIdleMark(queue, entry))?.waits : null;
  const state = idle ? 'delayed' : stateOf(keys, entry.key);
  const { error = null, stack = null } = stored;
  const waits: Partial<StoredJob> = state === 'delayed' ? (idle ?? stored) : {};
  const dueMs = state === 'delayed' ? (idle?.dueMs ?? keys.dueMsOf(entry.key)) : NEVER_MS;
  // The cause of an unusual wait replaces the error, and has no time.
  const errorMs = error !== null && error === lastFailureOf(stored) ? stored.errorMs : undefined;
  const listed: ListedJob = {
    ...listedJob(stored.id, state, { job: whole, order }, stored),
    ...(stored.after !== undefined && state !== 'running' && { after: stored.after }),
    dueAt: dueMs === NEVER_MS ? null : new Date(dueMs),
    failedAt: failure && new Date(failure.failedMs),
    waitsFor: waits.waitsFor ?? [],
    retryingStep: waits.retryingStep ?? null,
    sleep: waits.sleep ?? null,
    ...(error !== null && { error, stack, errorFields: filled(stored.errorFields) }),
    ...(errorMs !== undefined && { errorAt: new Date(failure?.failedMs ?? errorMs) }),
  };
  const job = await withoutLosers(queue, listed, { id: stored.id, order });
  const characters = entry.value.length + separate;
  return { job, failure, order, characters, lacksData: lacksData(whole) };
}

/** Null for the id of an unfinished job, and for a cancelled job without a history. */
function endedJob(keys: Keys, entry: Entry): ListedJob | null {
  const history = historyOf(keys, entry);
  const state = entry.key.startsWith(keys.cancelled) ? 'cancelled' : 'done';
  const status = state === 'done' ? statusOf(keys, entry) : null;
  const counts = status?.state === 'done' ? status : history?.job;
  if (counts === undefined) return null;
  return {
    ...listedJob(entry.key.slice(prefixOf(keys, state).length), state, history, counts),
    result: status?.state === 'done' ? status.result : undefined,
    ...(status?.state === 'done' && status.unusable !== undefined && { error: status.unusable }),
    endedAt: history && new Date(history.endedMs),
  };
}

/** A job without a wait, an error or an end. `kept` is null if only its counts are left. */
function listedJob(
  id: string,
  state: JobState,
  kept: Pick<StoredHistory, 'job' | 'order'> | null,
  counts: Pick<StoredJob, 'attempts' | 'runs'>,
): ListedJob {
  const parent = kept?.job.parent;
  return {
    id,
    state,
    ...namesOf(kept?.job ?? { group: null }),
    priority: kept && priorityOf(placeFor(kept.order, kept.job)),
    data: kept?.job.data,
    result: undefined,
    attempts: counts.attempts,
    runs: runsOf(counts),
    addedAt: kept && new Date(kept.job.addedMs),
    dueAt: null,
    failedAt: null,
    endedAt: null,
    waitsFor: [],
    retryingStep: null,
    sleep: null,
    error: null,
    stack: null,
    errorFields: null,
    parent: parent === undefined ? null : { queue: parent.queue, id: parent.id },
    ...NOT_RUNNING,
  };
}
