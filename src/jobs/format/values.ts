import { KvError } from '../../api/index.ts';
import type { Entry } from '../../client/index.ts';
import { FOREIGN, type Keys, orderOf, unreadable } from './keys.ts';
import type { StoredError, StoredEvent, StoredRow } from './rows.ts';

/** Names of events or steps in a job's own value or in an error. Each move copies them. */
export const STORED_NAMES_MAX = 20;
const VERSION = 1;
/** Only a job with `hasSeparateData` has it. A reader of version 1 would run it without data. */
const SEPARATE_VERSION = 2;

export interface StoredJob {
  readonly id: string;
  readonly group: string | null;
  /** Failed attempts so far. */
  readonly attempts: number;
  /** Wall time of the producer. */
  readonly addedMs: number;
  readonly keepMs: number;
  readonly data: unknown;
  /** The data have a row of their own. See `records/separate-data.ts`. */
  readonly hasSeparateData?: true | undefined;
  readonly name?: string | undefined;
  /** It replaces the priority in the job's order. Null stands for none. See `placeFor`. */
  readonly priority?: number | null | undefined;
  /** These replace the worker's options. */
  readonly policy?: JobPolicy | undefined;
  /** With this, `group` is one of the group's lanes, or null. See `records/lanes.ts`. */
  readonly limit?: GroupLimit | undefined;
  /** The key that names this job while it is pending. */
  readonly deduplication?: string | undefined;
  /** The id of a job with the same key, which must end first. */
  readonly after?: string | undefined;
  /** The job has got a new delay, and is still in its lane. */
  readonly isReplaced?: true | undefined;
  /** Workers have put it back so often in a row, without a run. */
  readonly deferrals?: number | undefined;
  /** Ended calls of the handler. Read it with `runsOf`. */
  readonly runs?: number | undefined;
  /** The job could not run before this wall time. */
  readonly dueMs?: number | undefined;
  /** The last failure. */
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  /** The other JSON fields of that error, such as `code` or `response`. */
  readonly errorFields?: Record<string, unknown> | undefined;
  /** The wall time of that error. */
  readonly errorMs?: number | undefined;
  /** Runs in a row that ended with the loss of their worker. */
  readonly deaths?: number | undefined;
  /** Runs in a row that an error of the store ended. */
  readonly excuses?: number | undefined;
  /** This worker runs no other job meanwhile. */
  readonly aloneIn?: string | undefined;
  /** The name of the sleep that ends at `dueMs`. */
  readonly sleep?: string | undefined;
  /** The name of the step whose next attempt begins at `dueMs`. */
  readonly retryingStep?: string | undefined;
  /** The first names of the events that end the job's delay. */
  readonly waitsFor?: readonly string[] | undefined;
  /** An idle run stays in memory so long, because an earlier one was suspended too early. */
  readonly lingerMs?: number | undefined;
  /** `WORKER/MINUTE` of the mark that its suspension has left. */
  readonly suspendedBy?: string | undefined;
  /** Such marks have woken the job so often, and it has stored nothing since. */
  readonly rechecks?: number | undefined;
  /** The last report of the runs that have ended. The status has that of the present run. */
  readonly progress?: unknown;
  readonly keepHistory?: true | undefined;
  /** The options of its producer that the other fields do not show. See `records/settings.ts`. */
  readonly given?: readonly ('id' | 'keepMs' | 'keepHistory')[] | undefined;
  /** The span of the `add`, as `TRACE-SPAN-FLAGS`. */
  readonly trace?: string | undefined;
  /** The job that waits for this one, with the name of its call of `child`. */
  readonly parent?: Parent | undefined;
}

interface Parent extends JobAddress {
  readonly order: string;
  readonly name: string;
  /** The depth of the child, if that is more than its order can show. */
  readonly depth?: number | undefined;
  /** The queues and groups that it and its own ancestors keep busy. */
  readonly groups?: readonly (readonly [queue: string, group: string])[] | undefined;
}

type JobPolicy = {
  readonly [Name in 'attempts' | 'backoffMs' | 'backoffMsMax' | 'timeoutMs']?: number | undefined;
};

export interface GroupLimit {
  readonly group: string;
  readonly concurrency: number;
}

/** The field `settings` of `control/settings`. */
export interface QueueSettings {
  readonly keepMs?: number;
  readonly keepHistory?: boolean;
  readonly failureQueue?: string;
  readonly globalConcurrency?: number;
  readonly rate?: { readonly jobs: number; readonly perMs: number };
}

/** The value of `control/schedule/ID`. It has either `cron` or `everyMs`. */
export interface StoredSchedule {
  /** The first due time that has no job yet. */
  readonly nextMs: number;
  /** The timing was changed then, while `nextMs` was overdue. It counts from that time. */
  readonly changedMs?: number | undefined;
  readonly cron?: string | undefined;
  readonly timezone?: string | undefined;
  readonly everyMs?: number | undefined;
  readonly catchUp?: 'latest' | 'all' | undefined;
  /** The options of each `add`. */
  readonly options: object;
  readonly data?: unknown;
}

/** A job in any queue of the same namespace. */
export interface JobAddress {
  readonly queue: string;
  readonly id: string;
}

/** A job under its present key. */
export interface Located {
  readonly entry: Pick<Entry, 'key' | 'modRevision'>;
  readonly job: StoredJob;
}

/** The end of a child of `fanOut`: its result, or the `code` and `message` of its failure. */
export interface StoredEnd extends Pick<StoredEvent, 'value' | 'caught'> {
  readonly index: number;
}

/** The state of a call of `fanOut`. */
export interface StoredFanOut {
  /** The latest end of a child, or the start of the call. */
  readonly atMs: number;
  /** The children's queue, and the start of their ids. */
  readonly queue: string;
  readonly idStem: string;
  readonly total: number;
  /** A hash of all items. */
  readonly digest: string;
  /** The first index that this round has not started. Each `retry` begins another round. */
  readonly next: number;
  /** The time of the `retry` that has begun this round. */
  readonly reopenedMs?: number | undefined;
  /** The indexes of the started children whose ends are unread. */
  readonly pending: readonly (readonly [first: number, last: number])[];
  readonly done: number;
  readonly failed: number;
  /** Bytes of all results. */
  readonly bytes: number;
  /** The number of rows with ends, and the ends that fill no row yet. A child's last end counts. */
  readonly pages: number;
  readonly ends: readonly StoredEnd[];
}

/** One line of a job's timeline. See `TimelineEntry`. */
export interface StoredEntry {
  readonly kind: 'step' | 'sleep' | 'event';
  readonly name: string;
  readonly state: 'done' | 'failed' | 'retrying' | 'waiting' | 'timedOut' | 'unread';
  readonly startedMs: number;
  readonly endedMs?: number | undefined;
  readonly dueMs?: number | undefined;
  readonly attempts?: number;
  readonly errors?: readonly StoredError[] | undefined;
  readonly stack?: string | undefined;
  readonly value?: unknown;
  readonly isValueOmitted?: true;
}

/** The field `history` of `id/ID` or `cancelled/ID`, for a job with `keepHistory`. */
export interface StoredHistory {
  readonly job: StoredJob;
  readonly order: string;
  readonly endedMs: number;
  readonly timeline: readonly StoredEntry[];
}

interface Kept {
  readonly history?: StoredHistory | undefined;
}

/** The fields of a pending job's status that lead to its key. */
export interface Whereabouts {
  readonly order?: string;
  readonly priority?: number | null | undefined;
  readonly group?: string | undefined;
  readonly dueMs?: number | undefined;
}

export interface StoredFailure extends StoredJob {
  /** A retry gives the job its old place. */
  readonly order: string;
  readonly failedMs: number;
  /** The job that this failure has added to a `failureQueue`, or null. Unknown up to 0.9.0. */
  readonly cleanUp?: JobAddress | null | undefined;
  /** The steps whose errors the handler let through. */
  readonly failedSteps?: readonly string[] | undefined;
  readonly error: string;
}

/**
 * The state of a job. `attempts` counts those that have ended, and `error` is the last failure.
 * `runs` appears if the handler ran more often.
 */
export type JobStatus<Result = unknown> = {
  /** Ended calls of the handler, if there were more than `attempts`. */
  readonly runs?: number;
} & (
  | {
      /** The job waits or runs. */
      readonly state: 'pending';
      readonly attempts: number;
      readonly error?: string;
      /** The last report. It outlasts sleeps, waits and failed attempts. */
      readonly progress?: unknown;
    }
  | {
      readonly state: 'done';
      readonly attempts: number;
      readonly result: Result;
      /** Says why the handler's result could not be stored. `result` is then absent. */
      readonly unusable?: string;
    }
  | { readonly state: 'failed'; readonly attempts: number; readonly error: string }
);

/** The jobs that were taken up to a wall time. */
export type Take = readonly [wallMs: number, jobs: number];

/** See `../worker/rate.ts`. */
export interface StoredRate {
  readonly takes: readonly Take[];
  /** The first two takes describe a block. */
  readonly hasBlock?: true;
}

/** The fields that the job of an idle run would have after a suspension. */
export interface StoredIdleMark extends Pick<StoredJob, 'sleep' | 'retryingStep' | 'waitsFor'> {
  readonly dueMs: number;
}

/** A run that has lasted for some seconds. Times are those of its worker's wall clock. */
export interface StoredRun {
  /** With `revision`, it names the job's key below `taken/`. An entry can outlast its run. */
  readonly order: string;
  readonly revision: number;
  readonly sinceMs: number;
  /** Set if one of its writes has waited for room for some seconds. */
  readonly waitsForRoom?: true | undefined;
  /** Its attempts that have lasted for some seconds too, the oldest first. */
  readonly steps: readonly {
    readonly name: string;
    readonly attempt: number;
    readonly sinceMs: number;
  }[];
}

/** The value of `worker/WORKER`. */
interface StoredWorker {
  readonly holder?: string;
  readonly graceMs?: number;
  /** The names of its handlers. Without them, it may know any name. */
  readonly names?: readonly string[] | undefined;
  readonly failureQueue?: string | undefined;
}

/** The value of a key below `control/stopping/`. */
interface StoredStopping {
  /** Empty for a job without one. */
  readonly group: string;
  readonly deduplication?: string | undefined;
}

type Mark =
  | { readonly jobId: string }
  | { readonly offset: number }
  | { readonly settings: QueueSettings }
  | Pick<StoredSchedule, 'nextMs'>
  | { readonly runs: readonly StoredRun[] }
  | StoredStopping
  | StoredFanOut
  | { readonly suspendedMs: number }
  | StoredWorker
  | { readonly pausedMs: number }
  | { readonly sentMs: number }
  | ({ readonly cancelledFrom: string | null } & Kept)
  | StoredRate;

/** The value of any key of a queue. */
export function encode(
  fields: StoredJob | StoredFailure | StoredRow | (JobStatus & Whereabouts & Kept) | Mark,
): string {
  if ('hasSeparateData' in fields && fields.hasSeparateData)
    return JSON.stringify({ v: SEPARATE_VERSION, ...fields, data: undefined });
  return JSON.stringify({ v: VERSION, ...fields });
}

/** Adds a last field to an encoded value, so that a caller's value is serialised only once. */
export function withField(encoded: string, name: string, json: string | undefined): string {
  return json === undefined ? encoded : `${encoded.slice(0, -1)},"${name}":${json}}`;
}

type Counted = Pick<StoredJob, 'attempts' | 'runs'>;

export function runsOf({ attempts, runs = 0 }: Counted): number {
  return Math.max(attempts, runs);
}

/** The counts of a status. */
export function countsOf({ attempts, runs = 0 }: Counted): Pick<JobStatus, 'attempts' | 'runs'> {
  return runs > attempts ? { attempts, runs } : { attempts };
}

/** The value of `id/ID` for a job that waits or runs. */
export function pendingStatus(job: StoredJob, order: string): string {
  const { group, priority, dueMs, error, progress } = job;
  const last = error === undefined ? null : { error };
  return encode({
    state: 'pending',
    ...countsOf(job),
    ...last,
    order,
    priority,
    group: group ?? undefined,
    dueMs,
    progress,
  });
}

export function failedStatus(job: StoredFailure): string {
  return encode({ state: 'failed', ...countsOf(job), error: job.error });
}

/** The value of `id/ID` that fits a job's key. @throws KvError as `jobOf`. */
export function statusFor(keys: Keys, row: Row): string {
  if (row.key.startsWith(keys.failed)) return failedStatus(failureOf(keys, row));
  return pendingStatus(jobOf(keys, row), orderOf(row.key));
}

type Row = Pick<Entry, 'key' | 'value'>;

/** @throws KvError INVALID_ARGUMENT for other data, or for a newer version. */
export function jobOf(keys: Keys, row: Row): StoredJob {
  return decode(keys, row, isJob);
}

/** @throws KvError as `jobOf`. */
export function failureOf(keys: Keys, row: Row): StoredFailure {
  return decode<StoredFailure>(
    keys,
    row,
    (found) => isJob(found) && typeof found.order === 'string' && typeof found.error === 'string',
  );
}

/** @throws KvError as `jobOf`. */
export function storedStatusOf(keys: Keys, row: Row): JobStatus & Whereabouts & Kept {
  return decode<JobStatus>(keys, row, ({ state }) => ['pending', 'done', 'failed'].includes(state));
}

/** The status as callers see it. @throws KvError as `jobOf`. */
export function statusOf(keys: Keys, row: Row): JobStatus {
  const {
    order: _order,
    priority: _priority,
    group: _group,
    dueMs: _dueMs,
    history: _history,
    ...status
  } = storedStatusOf(keys, row);
  return status;
}

/** @throws KvError as `jobOf`. */
export function fanOutOf(keys: Keys, row: Row): StoredFanOut {
  const isValid = ({ total, next, pending, ends }: StoredFanOut): boolean =>
    next <= total &&
    Array.isArray(ends) &&
    pending.every(([first, last]) => first >= 0 && last < total);
  return decode(keys, row, isValid);
}

/** The last key of a cancelled job, if it had one. @throws KvError as `jobOf`. */
export function cancelledFromOf(keys: Keys, row: Row): string | null {
  const isValid = ({ cancelledFrom: key }: { cancelledFrom: string | null }): boolean =>
    key === null || typeof key === 'string';
  return decode(keys, row, isValid).cancelledFrom;
}

/** Null unless the job had `keepHistory`. @throws KvError as `jobOf`. */
export function historyOf(keys: Keys, row: Row): StoredHistory | null {
  const isValid = ({ history }: Kept): boolean =>
    history === undefined || (isJob(history.job) && Array.isArray(history.timeline));
  return decode(keys, row, isValid).history ?? null;
}

/** @throws KvError as `jobOf`. */
export function rateOf(keys: Keys, row: Row): StoredRate {
  const isTake = ([wallMs, jobs]: Take): boolean => Number.isFinite(wallMs) && jobs > 0;
  return decode<StoredRate>(keys, row, ({ takes }) => takes.every(isTake));
}

/** @throws KvError as `jobOf`. */
export function settingsOf(keys: Keys, row: Row): QueueSettings {
  const isValid = ({ settings }: { settings: QueueSettings }): boolean => {
    const { keepMs = 1, globalConcurrency = 1, rate = { jobs: 1, perMs: 1 } } = settings;
    const counts = [keepMs, globalConcurrency, rate.jobs, rate.perMs];
    const hasCounts = counts.every((count) => Number.isSafeInteger(count) && count > 0);
    return hasCounts && ['string', 'undefined'].includes(typeof settings.failureQueue);
  };
  return decode(keys, row, isValid).settings;
}

/** @throws KvError as `jobOf`. */
export function offsetOf(keys: Keys, row: Row): number {
  const isValid = ({ offset }: { offset: number }) => Number.isSafeInteger(offset) && offset >= 0;
  return decode(keys, row, isValid).offset;
}

/** @throws KvError as `jobOf`. */
export function processOf(keys: Keys, row: Row): string {
  return decode<{ holder: string }>(keys, row, ({ holder }) => typeof holder === 'string').holder;
}

/** @throws KvError as `jobOf`. */
export function storedWorkerOf(keys: Keys, row: Row): StoredWorker {
  const isValid = ({ graceMs = 0, names = [] }: StoredWorker): boolean =>
    Number.isFinite(graceMs) && Array.isArray(names);
  return decode(keys, row, isValid);
}

/** @throws KvError as `jobOf`. */
export function stoppingOf(keys: Keys, row: Row): StoredStopping {
  return decode<StoredStopping>(keys, row, ({ group }) => typeof group === 'string');
}

/** Null for a value with other data. Use it where another reader reports that key. */
export function ifReadable<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof KvError && error.code === 'INVALID_ARGUMENT') return null;
    throw error;
  }
}

/** The job that a deduplication key names. @throws KvError as `jobOf`. */
export function pointedIdOf(keys: Keys, row: Row): string {
  return decode<{ jobId: string }>(keys, row, ({ jobId }) => typeof jobId === 'string').jobId;
}

/** @throws KvError as `jobOf`. */
export function scheduleOf(keys: Keys, row: Row): StoredSchedule {
  const isValid = ({ nextMs, cron, everyMs, options }: StoredSchedule): boolean =>
    Number.isSafeInteger(nextMs) &&
    (typeof cron === 'string' || Number(everyMs) >= 1) &&
    typeof options === 'object';
  return decode(keys, row, isValid);
}

/** The oldest runs of one worker, the oldest first. @throws KvError as `jobOf`. */
export function longRunsOf(keys: Keys, row: Row): readonly StoredRun[] {
  const isRun = ({ sinceMs, steps }: StoredRun): boolean =>
    Number.isFinite(sinceMs) && steps.every((step) => Number.isFinite(step.sinceMs));
  return decode<{ runs: StoredRun[] }>(keys, row, ({ runs }) => runs.every(isRun)).runs;
}

/** @throws KvError as `jobOf`. */
export function idleMarkOf(keys: Keys, row: Row): StoredIdleMark {
  return decode<StoredIdleMark>(keys, row, ({ dueMs }) => Number.isFinite(dueMs));
}

function isJob({ id, group, attempts, keepMs }: StoredJob): boolean {
  const hasNames = typeof id === 'string' && (group === null || typeof group === 'string');
  return hasNames && Number.isSafeInteger(attempts) && Number.isSafeInteger(keepMs);
}

/** @throws KvError as `jobOf`. */
export function decode<T>(keys: Keys, { key, value }: Row, isValid: (found: T) => boolean): T {
  let said = FOREIGN;
  let cause: unknown;
  try {
    const { v, ...fields } = JSON.parse(value);
    const version = fields.hasSeparateData === true ? SEPARATE_VERSION : VERSION;
    if (v === version && isValid(fields)) return fields;
    if (v > version) said = `has format ${v}, and this build reads ${version}; upgrade quorate`;
  } catch (error) {
    cause = error;
  }
  throw unreadable(keys, key, said, cause);
}
