import { keyAfter, prefixRange } from '../../api/index.ts';
import type { CallOptions, Entry, Span, Step, TxnRequest } from '../../client/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { enter } from './steps.ts';
import { encode, failureOf, type Keys, nameOf, QUEUES, type StoredFailure } from './stored.ts';

/* Counts and failed jobs. The recipe, the command and the dashboard share this code. */

const SLASH = 0x2f;

/** The part of a clerk that these functions need. The dashboard has no clerk. */
export interface QueueStore {
  range(
    span: Span,
    options: CallOptions & { readonly countOnly?: boolean; readonly revision?: number },
  ): Promise<{ revision: number; count: number; entries: readonly Entry[] }>;
  scan(
    span: { readonly prefix: string; readonly from: string },
    options: CallOptions & { readonly limit: number },
  ): AsyncIterable<Entry>;
  txn(request: TxnRequest, options: CallOptions): Promise<{ readonly succeeded: boolean }>;
}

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

/** A job that has used all its attempts. */
export interface FailedJob<Data = unknown> {
  readonly id: string;
  readonly group: string | null;
  readonly data: Data;
  readonly attempts: number;
  /** The message of the last error. */
  readonly error: string;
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

/** In the order of their ids. */
export async function* failedJobs(
  store: QueueStore,
  keys: Keys,
  { after, ...options }: FailedOptions & { readonly limit: number },
): AsyncGenerator<FailedJob> {
  const from = after === undefined ? keys.failed : `${keys.failed}${after}\0`;
  for await (const entry of store.scan({ prefix: keys.failed, from }, options)) {
    const { id, group, data, attempts, error, addedMs, failedMs } = failureOf(keys, entry);
    const [addedAt, failedAt] = [new Date(addedMs), new Date(failedMs)];
    yield { id, group, data, attempts, error, addedAt, failedAt };
  }
}

/** Gives a failed job new attempts and its old place. False if no such job has failed. */
export function retryJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return removeFailed(store, keys, id, calls, ({ order, failedMs: _, error: __, ...job }) => [
    { put: keys.id(id), value: encode({ state: 'pending', attempts: 0 }) },
    enter(keys, job.group, [{ order, value: encode({ ...job, attempts: 0 }) }]),
  ]);
}

/** Deletes a failed job and frees its id. False if no such job has failed. */
export function discardJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  return removeFailed(store, keys, id, calls, () => [{ delete: keys.id(id) }]);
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
