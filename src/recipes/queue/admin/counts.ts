import { keyAfter, prefixRange } from '../../../api/index.ts';
import type { CallOptions, Entry } from '../../../client/index.ts';
import { utf8Bytes } from '../../../lib/index.ts';
import { hasCode } from '../../failures.ts';
import {
  jobOf,
  type Keys,
  nameOf,
  orderOf,
  priorityOf,
  QUEUES,
  rankOf,
} from '../../format/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { QueueStore } from '../lookup.ts';

const SLASH = 0x2f;

/** Numbers of jobs and workers at one revision. */
export interface QueueCounts {
  /** Jobs that wait for a free worker. */
  readonly ready: number;
  /** Jobs that wait for an earlier job of their group. */
  readonly waiting: number;
  /** Jobs that wait for their time, or for their next attempt. */
  readonly delayed: number;
  readonly running: number;
  readonly failed: number;
  readonly workers: number;
}

/** The result of `summary`. */
export interface QueueSummary extends QueueCounts {
  readonly isPaused: boolean;
  /** The start of the longest wait among the next jobs that lack only a worker; null for none. */
  readonly waitingSince: Date | null;
}

/**
 * The names of all queues that have a key. `firstKey` finds the first key of a prefix from a key
 * on. Applications may keep other keys below the same prefix.
 */
export async function* queueNames(
  firstKey: (prefix: string, from: Uint8Array) => Promise<Uint8Array | null>,
): AsyncGenerator<string> {
  for (let from: Uint8Array | null = utf8Bytes(QUEUES); from !== null; ) {
    const key: Uint8Array | null = await firstKey(QUEUES, from);
    if (key === null) return;
    const name = nameOf(key);
    if (name !== null) yield name;
    const end: number = key.indexOf(SLASH, QUEUES.length) + 1;
    from = end === 0 ? keyAfter(key) : prefixRange(key.subarray(0, end)).to;
  }
}

export async function countJobs(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
): Promise<QueueCounts> {
  const options = { ...calls, countOnly: true };
  const { revision, count: ready } = await store.range({ prefix: keys.ready }, options);
  const count = async (prefix: string): Promise<number> =>
    (await store.range({ prefix }, { ...options, revision })).count;
  const [waiting, delayed, running, failed, workers] = await Promise.all([
    count(keys.lines),
    count(keys.later),
    count(keys.taken),
    count(keys.failed),
    count(keys.workers),
  ]);
  return { ready, waiting, delayed, running, failed, workers };
}

/** See `Queue.summary`. With `onUnreadable`, a key with other data is left out and no error. */
export async function summarize(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
  onUnreadable?: () => void,
): Promise<QueueSummary> {
  const counts = await countJobs(store, keys, calls);
  const { count } = await store.range(keys.paused, { ...calls, countOnly: true });
  const times: number[] = [];
  const note = (read: () => number, latestMs = Infinity): void => {
    try {
      const ms = read();
      if (!Number.isFinite(ms) || Number.isNaN(new Date(ms).getTime())) onUnreadable?.();
      else if (ms <= latestMs) times.push(ms);
    } catch (error) {
      if (onUnreadable === undefined || !hasCode(error, 'INVALID_ARGUMENT')) throw error;
      onUnreadable();
    }
  };
  for await (const entry of counts.ready === 0 ? [] : nextReady(store, keys, calls)) {
    note(() => {
      const { addedMs, dueMs = addedMs } = jobOf(keys, entry);
      return dueMs;
    });
  }
  // Without a worker, delayed jobs never become ready.
  const later = { prefix: keys.later, from: keys.later };
  const limit = onUnreadable === undefined ? 1 : QUEUE_LIMITS.sampledJobs;
  for await (const { key } of store.scan(later, { ...calls, limit, keysOnly: true })) {
    note(() => keys.dueMsOf(key), Date.now());
  }
  const waitingSince = times.length === 0 ? null : new Date(Math.min(...times));
  return { ...counts, isPaused: count > 0, waitingSince };
}

/** The first ready jobs of each priority. */
async function* nextReady(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions,
): AsyncGenerator<Entry> {
  const { sampledJobs: limit, sampledPriorities } = QUEUE_LIMITS;
  for (let [seeks, from] = [1, keys.ready]; ; seeks++) {
    let priority: number | null = null;
    for await (const entry of store.scan({ prefix: keys.ready, from }, { ...calls, limit })) {
      yield entry;
      priority = priorityOf(orderOf(entry.key));
    }
    if (priority === null || seeks > sampledPriorities) return;
    from = keys.ready + (seeks < sampledPriorities ? `${rankOf(priority)}~` : '0');
  }
}
