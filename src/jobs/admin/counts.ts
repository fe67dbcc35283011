import { keyAfter, prefixRange } from '../../api/index.ts';
import type { CallOptions, Entry } from '../../client/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { hasCode } from '../../work/index.ts';
import {
  jobOf,
  nameOf,
  placeOf,
  priorityOf,
  QUEUES,
  rankOf,
  type StoredJob,
} from '../format/index.ts';
import type { Access } from '../records/lookup.ts';
import { unknownNamesDueMs, waitReasonOf } from '../transitions/wait-reason.ts';
import { type LongRun, longestRuns } from './runs.ts';
import { type Survey, wokenJobs } from './woken.ts';

/** The search for the longest wait reads so many jobs, of as many priorities. */
const SAMPLED_JOBS = 10;

/** Numbers of jobs and workers at one revision. */
export interface QueueCounts {
  /** Jobs that wait for a free worker. */
  readonly ready: number;
  /** Jobs that wait for an earlier job of their group. */
  readonly waiting: number;
  /** Jobs that wait for their time, an event or their next attempt. */
  readonly delayed: number;
  readonly running: number;
  readonly failed: number;
  readonly workers: number;
}

/** Options of `counts`. */
export interface CountsOptions extends CallOptions {
  /** Adds `done`: the done jobs within their `keepMs`. The member counts keys, and reads no job. */
  readonly withDone?: boolean;
}

/** The result of `summary`. */
export interface QueueSummary extends QueueCounts {
  readonly isPaused: boolean;
  /** The start of the longest wait among the next jobs that lack only a worker; null for none. */
  readonly waitingSince: Date | null;
  /** Delayed jobs whose time or awaited event has come. It examines at most 100 events. */
  readonly due: number;
  /**
   * Null unless a run has lasted for some seconds. It is
   * `{ id, group, runningSince, runningSteps, behind }`.
   */
  readonly longestRun: LongRun | null;
  /** The longest run for which other jobs of its group wait, among the 100 longest runs. */
  readonly blockingRun: LongRun | null;
}

/**
 * The names of all queues that have a key. `firstKey` finds the first key of a prefix from a key
 * on. Applications may keep other keys below the same prefix.
 */
export async function* queueNames(
  firstKey: (prefix: string, from: Uint8Array) => Promise<Uint8Array | null>,
): AsyncGenerator<string> {
  for (let from: Uint8Array | null = utf8Bytes(QUEUES); from !== null;) {
    const key: Uint8Array | null = await firstKey(QUEUES, from);
    if (key === null) return;
    const name = nameOf(key);
    if (name !== null) yield name;
    const end: number = Buffer.from(key).indexOf('/', QUEUES.length) + 1;
    from = end === 0 ? keyAfter(key) : prefixRange(key.subarray(0, end)).to;
  }
}

export async function countJobs(
  queue: Access,
  { withDone }: CountsOptions = {},
): Promise<QueueCounts & { readonly done?: number }> {
  const { keys } = queue;
  const { revision, count: ready } = await queue.range({ prefix: keys.ready }, { countOnly: true });
  const count = (prefix: string): Promise<number> => queue.at(revision).count({ prefix });
  const [waiting, delayed, running, failed, workers] = await Promise.all([
    count(keys.lines),
    count(keys.later),
    count(keys.taken),
    count(keys.failed),
    count(keys.workers),
  ]);
  const idle = running === 0 ? 0 : Math.min(running, await count(keys.idle));
  const counts = {
    ready,
    waiting,
    delayed: delayed + idle,
    running: running - idle,
    failed,
    workers,
  };
  return withDone ? { ...counts, done: doneAmong(await count(keys.id('')), counts) } : counts;
}

/** Each job has an id, and a done job has nothing else. */
export function doneAmong(ids: number, counts: QueueCounts): number {
  const { ready, waiting, delayed, running, failed } = counts;
  return Math.max(0, ids - ready - waiting - delayed - running - failed);
}

/** With `onUnreadable`, a key with other data is left out and no error. */
export async function examineQueue(queue: Access, onUnreadable?: () => void) {
  const { keys } = queue;
  const counts = await countJobs(queue);
  const isPaused = (await queue.count(keys.paused)) > 0;
  const tolerate: Survey['tolerate'] = (read) => {
    try {
      return read();
    } catch (error) {
      if (onUnreadable === undefined || !hasCode(error, 'INVALID_ARGUMENT')) throw error;
      onUnreadable();
      return null;
    }
  };
  const times: number[] = [];
  const note = (ms: number | null, latestMs = Infinity): void => {
    if (ms === null) return;
    if (!Number.isFinite(ms) || Number.isNaN(new Date(ms).getTime())) onUnreadable?.();
    else if (ms <= latestMs) times.push(ms);
  };
  const nowMs = Date.now();
  const survey = { queue, nowMs, tolerate };
  const limit = onUnreadable === undefined ? 1 : SAMPLED_JOBS;
  const unknown: StoredJob[] = [];
  // Workers put back a job whose name they lack. It waits for a worker, although it is delayed.
  const noteUnknownName = (entry: Entry): void => {
    const job = entry.value.includes('"deferrals"') ? tolerate(() => jobOf(keys, entry)) : null;
    if (job !== null && waitReasonOf(job).type === 'unknownName') unknown.push(job);
  };
  // Without a worker, delayed jobs never become ready.
  for await (const entry of queue.scan(keys.later, { limit })) {
    const dueMs = tolerate(() => keys.dueMsOf(entry.key));
    note(dueMs, nowMs);
    noteUnknownName(entry);
  }
  if (counts.delayed > limit) {
    const prefix = keys.dueAt(unknownNamesDueMs(nowMs));
    for await (const entry of queue.scan(prefix, { limit })) noteUnknownName(entry);
  }
  const overdue = times.length === 0 ? 0 : await countDue(queue, keys.later, nowMs);
  const woken = counts.delayed > overdue ? await wokenJobs(survey) : [];
  const schedules = await dueSchedules(survey);
  for (const ms of [...woken, ...unknown.map((job) => job.addedMs), schedules.firstMs]) note(ms);
  for await (const entry of counts.ready === 0 ? [] : nextReady(queue)) {
    const job = tolerate(() => jobOf(keys, entry));
    if (job !== null) note(job.dueMs ?? job.addedMs ?? Number.NaN);
  }
  const { waitsForRoom, ...runs } =
    counts.running === 0
      ? { longestRun: null, blockingRun: null, waitsForRoom: false }
      : await longestRuns(survey, counts.waiting > 0);
  const waitingSince = times.length === 0 ? null : new Date(Math.min(...times));
  const due = overdue + woken.length;
  const summary: QueueSummary = { ...counts, isPaused, waitingSince, due, ...runs };
  return {
    summary,
    waitsForRoom,
    dueSchedules: schedules.count,
    /** The wall time at which the most overdue schedule was due; null for none. */
    scheduleDueMs: schedules.firstMs,
    /** The name of a job that waits because workers lack its handler; null for none. */
    missingHandler: unknown[0] === undefined ? null : String(unknown[0].name ?? 'default'),
  };
}

/** Only a worker adds the job of a due schedule, so no other key shows that work is waiting. */
async function dueSchedules(survey: Survey): Promise<{ count: number; firstMs: number | null }> {
  const { queue, nowMs, tolerate } = survey;
  const folder = queue.keys.dueSchedules;
  for await (const { key } of queue.scan(folder, { keysOnly: true, limit: 1 })) {
    const firstMs = tolerate(() => queue.keys.dueMsOf(key, folder));
    if (firstMs === null || firstMs <= nowMs)
      return { count: await countDue(queue, folder, nowMs), firstMs };
  }
  return { count: 0, firstMs: null };
}

/** The delayed jobs or the schedules that were due up to this wall time. */
export function countDue(queue: Access, folder: string, untilMs: number): Promise<number> {
  const { keys } = queue;
  return queue.count({ from: keys.dueAt(0, folder), to: keys.dueAt(untilMs + 1, folder) });
}

/** The first ready jobs of each priority. */
async function* nextReady({ store, keys, calls }: Access): AsyncGenerator<Entry> {
  const limit = SAMPLED_JOBS;
  for (let [seeks, from] = [1, keys.ready]; ; seeks++) {
    let priority: number | null = null;
    for await (const entry of store.scan({ prefix: keys.ready, from }, { ...calls, limit })) {
      yield entry;
      priority = priorityOf(placeOf(entry.key));
    }
    if (priority === null || seeks > SAMPLED_JOBS) return;
    from = keys.ready + (seeks < SAMPLED_JOBS ? `${rankOf(priority)}~` : '0');
  }
}
