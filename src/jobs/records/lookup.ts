import type { CallOptions, Entry, RangeOptions, Span, TxnRequest } from '../../client/index.ts';
import { failCommit } from '../../client/internal.ts';
import { systemClock } from '../../io/index.ts';
import { sharedTimeLimit } from '../../lib/index.ts';
import {
  failureOf,
  ifReadable,
  type JobStatus,
  jobOf,
  KEY_KINDS,
  type Keys,
  kindOf,
  type Located,
  orderOf,
  placeFor,
  type StoredJob,
  storedStatusOf,
  type Whereabouts,
} from '../format/index.ts';

/* Reads a queue's keys, and finds a job by its id. */

/** With more running jobs for each worker, one read for each worker finds a job faster. */
const SEARCHED_KEYS_PER_WORKER = 20;
/** One answer or search holds so many characters of values, to bound its memory. */
export const LISTED_CHARACTERS_MAX = 8 * 1024 * 1024;
/** One read of a search asks for so many keys, so that it holds up no member. */
export const KEYS_PER_READ = 1_000;
/** One answer for an operator passes so many keys, so that it comes within about a second. */
export const EXAMINED_KEYS_MAX = 50_000;
/** A report examines so many long runs or unhandled events, because each costs reads of its own. */
export const SAMPLE_SIZE = 100;
/** So many jobs are read at a time, so that large ones fill no memory. */
export const PARALLEL_READS = 16;
/** A map by group, queue or error has so many entries, because applications choose those names. */
export const NAMES_IN_MEMORY_MAX = 1_000;

interface ReadOptions extends CallOptions {
  readonly revision?: number;
  readonly keysOnly?: boolean;
}

interface Part {
  readonly after?: string | undefined;
  readonly limit?: number;
  readonly keysOnly?: boolean;
}

/** The part of a clerk that an operator's calls need. The dashboard has no clerk. */
export interface QueueStore {
  range(
    span: Span,
    options: CallOptions & RangeOptions,
  ): Promise<{ revision: number; count: number; entries: readonly Entry[] }>;
  scan(
    span: { readonly prefix: string; readonly from: string },
    options: ReadOptions & { readonly limit: number },
  ): AsyncIterable<Entry>;
  txn(request: TxnRequest, options: CallOptions): Promise<{ readonly succeeded: boolean }>;
}

/** See `sharedTimeLimit`. */
export function withinLimit(calls: CallOptions): () => CallOptions {
  return sharedTimeLimit(calls, systemClock);
}

/** The store for one call, whose requests share its `timeoutMs`. */
export function limited(store: QueueStore, { timeoutMs }: CallOptions): QueueStore {
  if (timeoutMs === undefined) return store;
  const rest = withinLimit({ timeoutMs });
  return {
    range: (span, options) => store.range(span, { ...options, ...rest() }),
    scan: (span, options) => store.scan(span, { ...options, ...rest() }),
    txn: (request, options) => store.txn(request, { ...options, ...rest() }),
  };
}

/** The requests of one call or task to one queue. They share a signal and a time limit. */
export class Access {
  readonly store: QueueStore;
  readonly keys: Keys;
  readonly calls: CallOptions;
  readonly #reads: ReadOptions;

  /** It takes only `signal` and `timeoutMs` from the options. Reads see `revision`, if given. */
  constructor(store: QueueStore, keys: Keys, options: CallOptions, revision?: number) {
    this.store = store;
    this.keys = keys;
    this.calls = callsOf(options);
    this.#reads = revision === undefined ? this.calls : { ...this.calls, revision };
  }

  at(revision: number): Access {
    return new Access(this.store, this.keys, this.calls, revision);
  }

  sibling(queue: string): Access {
    return new Access(this.store, this.keys.sibling(queue), this.calls);
  }

  range(span: Span, options?: RangeOptions): ReturnType<QueueStore['range']> {
    return this.store.range(span, { ...this.#reads, ...options });
  }

  async get(key: string): Promise<Entry | null> {
    return (await this.range(key)).entries[0] ?? null;
  }

  /** Null if the key does not exist. */
  async read<T>(key: string, decode: (keys: Keys, entry: Entry) => T): Promise<T | null> {
    const entry = await this.get(key);
    return entry && decode(this.keys, entry);
  }

  async count(span: Span): Promise<number> {
    return (await this.range(span, { countOnly: true })).count;
  }

  /** Reads a prefix in pages. `after` is the rest of the key that precedes the first one. */
  scan(
    prefix: string,
    { after, limit = Number.MAX_SAFE_INTEGER, keysOnly = false }: Part = {},
  ): AsyncIterable<Entry> {
    const from = after === undefined ? prefix : `${prefix}${after}\0`;
    return this.store.scan({ prefix, from }, { ...this.#reads, limit, keysOnly });
  }

  /** Sends the write that does a call's work. False if its conditions fail. */
  async commit(request: TxnRequest): Promise<boolean> {
    return (await this.store.txn(request, this.calls).catch(failCommit)).succeeded;
  }
}

/** The signal and the time limit among a call's options. */
export function callsOf({ signal, timeoutMs }: CallOptions): CallOptions {
  return { ...(signal && { signal }), ...(timeoutMs && { timeoutMs }) };
}

export const JOB_STATES = [
  'ready',
  'waiting',
  'delayed',
  'running',
  'failed',
  'done',
  'cancelled',
] as const;

/**
 * `ready`, `waiting`, `delayed`, `running`, `failed`, `done` or `cancelled`. Only a job with
 * `keepHistory` is ever `cancelled`.
 */
export type JobState = (typeof JOB_STATES)[number];

/** A taken id at one revision. */
export interface Found {
  readonly revision: number;
  /** The key `id/ID`. */
  readonly claim: Entry;
  readonly status: JobStatus;
  /** Null if the job is done, or if somebody has deleted its key. */
  readonly place: { readonly entry: Entry; readonly job: StoredJob } | null;
}

/** Done jobs share their prefix with the ids of all others. */
export function prefixOf(keys: Keys, state: JobState): string {
  const { ready, lines: waiting, later: delayed, taken: running, failed, cancelled } = keys;
  return { ready, waiting, delayed, running, failed, cancelled, done: keys.id('') }[state];
}

/** The state of the job that has this key. */
export function stateOf(keys: Keys, key: string): JobState {
  return KEY_KINDS[kindOf(keys, key) ?? 'id'].state ?? 'done';
}

/** Null if the id is free. */
export async function findJob(queue: Access, id: string): Promise<Found | null> {
  const { keys } = queue;
  const { entries, revision } = await queue.range(keys.id(id));
  const [claim] = entries;
  if (claim === undefined) return null;
  const status = storedStatusOf(keys, claim);
  for await (const entry of candidates(queue.at(revision), id, status)) {
    const job = jobOf(keys, entry);
    if (job.id === id) return { revision, claim, status, place: { entry, job } };
  }
  return { revision, claim, status, place: null };
}

/** Null for no entry, and for a value that somebody has made unreadable. */
export function readableJob(keys: Keys, entry: Entry | null | undefined): Located | null {
  const job = entry && ifReadable(() => jobOf(keys, entry));
  return job ? { entry, job } : null;
}

/** The order of the job that has this key. The key of a failed job does not show it. */
export function storedOrderOf(keys: Keys, entry: Entry): string {
  return entry.key.startsWith(keys.failed) ? failureOf(keys, entry).order : orderOf(entry.key);
}

/** The name of the worker that has this key below `taken`. */
export function workerOf(keys: Keys, takenKey: string): string {
  return takenKey.slice(keys.taken.length).split('/')[0] ?? '';
}

/** The keys that may hold a job, the likely ones first. */
async function* candidates(
  queue: Access,
  id: string,
  { state, order, priority, group, dueMs }: JobStatus & Whereabouts,
): AsyncGenerator<Entry> {
  const { keys } = queue;
  const read = async (key: string) => (await queue.range(key)).entries;
  const keysOf = (prefix: string) => queue.scan(prefix, { keysOnly: true });
  if (state === 'failed') yield* await read(keys.failed + id);
  if (state !== 'pending') return;
  if (order !== undefined) {
    if (dueMs !== undefined) yield* await read(keys.dueAt(dueMs) + order);
    const place = placeFor(order, { priority });
    if (group !== undefined) yield* await read(keys.line(group) + place);
    yield* await read(keys.ready + place);
    const [running, workers] = await Promise.all([
      queue.count({ prefix: keys.taken }),
      queue.count({ prefix: keys.workers }),
    ]);
    if (running > workers * SEARCHED_KEYS_PER_WORKER) {
      const names: string[] = [];
      for await (const { key } of keysOf(keys.workers)) names.push(key.slice(keys.workers.length));
      yield* (await Promise.all(names.map((name) => read(keys.takenBy(name) + place)))).flat();
    }
    // This also finds the job of a worker that is gone.
    for await (const { key } of keysOf(keys.taken))
      if (orderOf(key) === order) yield* await read(key);
  }
  // The job's key was deleted, or its status is from a release up to 0.2.0, and names no place.
  for (const prefix of [keys.taken, keys.later, keys.ready, keys.lines]) yield* queue.scan(prefix);
}
