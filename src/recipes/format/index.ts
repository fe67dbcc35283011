import { KvError } from '../../api/index.ts';
import type { Entry } from '../../client/index.ts';
import { contentLossOf, utf8String } from '../../lib/index.ts';
import { check, grouped, NAME, segment } from '../arguments.ts';
import { messageOf } from '../failures.ts';

/*
 * The stored format; docs/reference/RECIPES.md describes it, and golden/ keeps each version.
 * A job is always under exactly one of these keys:
 *
 *   add ──▶ line/GROUP/ORDER ──▶ ready/ORDER ──▶ taken/WORKER/ORDER ──▶ done (only id/ID stays)
 *                                  ▲    ▲              │       │
 *                                  │    later/DUE/ORDER ◀┘       ▼
 *                                  └──────── retry ─────── failed/ID
 *
 * `busy/GROUP` exists while a job of that group is ready, taken or waits for its next attempt.
 * Release 0.2.0 keeps fields that it does not know, and ignores keys that it does not know. So
 * optional fields need no new version, but its workers may leave them outdated.
 */

const VERSION = 1;
const DUE_DIGITS = 15;
const PRIORITY_DIGITS = 7;
const FOLDERS = 'busy|cancelled|checkpoint|control|failed|id|later|line|ready|taken|worker';
const KEY_OF_QUEUE = new RegExp(`^queue/([^/]+)/(?:${FOLDERS})/`);
const FOREIGN = 'holds other data; delete it';

/** All queues are below this prefix. */
export const QUEUES = 'queue/';

export interface StoredJob {
  readonly id: string;
  readonly group: string | null;
  /** Failed attempts so far. */
  readonly attempts: number;
  /** Wall time of the producer. */
  readonly addedMs: number;
  readonly keepMs: number;
  readonly data: unknown;
  /** Ended calls of the handler. Read it with `runsOf`. */
  readonly runs?: number | undefined;
  /** The job could not run before this wall time. */
  readonly dueMs?: number | undefined;
  /** The last failure. */
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  /** Runs in a row that ended with the loss of their worker. */
  readonly deaths?: number | undefined;
  /** Runs in a row that an error of the store ended. */
  readonly excuses?: number | undefined;
  /** This worker runs no other job meanwhile. */
  readonly aloneIn?: string | undefined;
  /** The name of the sleep that ends at `dueMs`. */
  readonly sleep?: string | undefined;
}

/** A job under its present key. */
export interface Located {
  readonly entry: Pick<Entry, 'key' | 'modRevision'>;
  readonly job: StoredJob;
}

/** A finished checkpoint, or a sleep that has begun. */
export interface StoredCheckpoint {
  readonly atMs: number;
  readonly value?: unknown;
  /** The end of a sleep. */
  readonly dueMs?: number;
  /** The handler has seen that end. */
  readonly isOver?: boolean;
  /** The fields of an error after which the handler went on. */
  readonly caught?: Record<string, unknown>;
}

/** The fields of a pending job's status that lead to its key. Release 0.2.0 writes none. */
export interface Whereabouts {
  readonly order?: string;
  readonly group?: string | undefined;
  readonly dueMs?: number | undefined;
}

export interface StoredFailure extends StoredJob {
  /** A retry gives the job its old place. */
  readonly order: string;
  readonly failedMs: number;
  readonly error: string;
}

/** The state of a job. `attempts` counts those that have ended, and `error` is the last failure. */
export type JobStatus<Result = unknown> = {
  /** Ended calls of the handler, if there were more than `attempts`. */
  readonly runs?: number;
} & (
  | {
      /** The job waits or runs. */
      readonly state: 'pending';
      readonly attempts: number;
      readonly error?: string;
      /** The last report of the running attempt. */
      readonly progress?: unknown;
    }
  | { readonly state: 'done'; readonly attempts: number; readonly result: Result }
  | { readonly state: 'failed'; readonly attempts: number; readonly error: string }
);

/** The keys of one queue. Fields are prefixes, except `paused` and `rate`. */
export class Keys {
  /** Names the queue in errors. */
  readonly what: string;
  readonly root: string;
  readonly ready: string;
  readonly later: string;
  readonly lines: string;
  readonly taken: string;
  readonly workers: string;
  readonly failed: string;
  readonly cancelled: string;
  readonly checkpoints: string;
  readonly paused: string;
  readonly rate: string;

  /** `namespace` is put before all keys. */
  constructor(name: string, namespace = '') {
    this.what = `queue ${JSON.stringify(name)}`;
    this.root = `${namespace}${QUEUES}${segment(name)}/`;
    this.ready = `${this.root}ready/`;
    this.later = `${this.root}later/`;
    this.lines = `${this.root}line/`;
    this.taken = `${this.root}taken/`;
    this.workers = `${this.root}worker/`;
    this.failed = `${this.root}failed/`;
    this.cancelled = `${this.root}cancelled/`;
    this.checkpoints = `${this.root}checkpoint/`;
    this.paused = `${this.root}control/paused`;
    this.rate = `${this.root}control/rate`;
  }

  /** The order keeps a job from inheriting the checkpoints of an earlier one with its id. */
  checkpointsOf(id: string, order: string | null): string {
    return `${this.checkpoints}${segment(id)}/${order === null ? '' : `${order}/`}`;
  }

  /** The id of the job that has this checkpoint. */
  ownerOf(checkpoint: string): string {
    const [stored = ''] = checkpoint.slice(this.checkpoints.length).split('/');
    return stored.replace(/%25|%2F/g, decodeURIComponent);
  }

  id(id: string): string {
    return `${this.root}id/${id}`;
  }

  busy(group: string): string {
    return `${this.root}busy/${segment(group)}`;
  }

  line(group: string): string {
    return `${this.lines}${segment(group)}/`;
  }

  takenBy(worker: string): string {
    return `${this.taken}${worker}/`;
  }

  /** The prefix of the jobs that are due at this wall time. */
  dueAt(wallMs: number): string {
    return `${this.later}${String(wallMs).padStart(DUE_DIGITS, '0')}/`;
  }

  /** @throws KvError INVALID_ARGUMENT for a key that names no time. */
  dueMsOf(key: string): number {
    const dueMs = Number.parseInt(key.slice(this.later.length), 10);
    if (key.startsWith(this.dueAt(dueMs)) && dueMs >= 0) return dueMs;
    throw unreadable(this, key, FOREIGN);
  }
}

/** The name of the queue that has this key; null if no queue can have it. */
export function nameOf(key: Uint8Array): string | null {
  const [, stored] = KEY_OF_QUEUE.exec(utf8String(key) ?? '') ?? [];
  const name = stored?.replace(/%25|%2F/g, decodeURIComponent) ?? '';
  return NAME.accepts(name) && segment(name) === stored ? name : null;
}

/** The last part of a job's key. */
export function orderOf(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1);
}

/** The start of the orders with this priority. It sorts before all orders without one. */
export function rankOf(priority: number | undefined): string {
  return priority === undefined ? '' : `+${String(priority).padStart(PRIORITY_DIGITS, '0')}-`;
}

export function priorityOf(order: string): number | null {
  return order.startsWith('+') ? Number.parseInt(order, 10) : null;
}

/** The jobs that were taken up to a wall time. */
export type Take = readonly [wallMs: number, jobs: number];

type Mark =
  | { readonly holder?: string }
  | { readonly pausedMs: number }
  | { readonly cancelledFrom: string | null }
  | { readonly takes: readonly Take[] };

/** The value of any key of a queue. */
export function encode(
  fields: StoredJob | StoredFailure | StoredCheckpoint | (JobStatus & Whereabouts) | Mark,
): string {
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
  const { group, dueMs, error } = job;
  const last = error === undefined ? null : { error };
  return encode({
    state: 'pending',
    ...countsOf(job),
    ...last,
    order,
    group: group ?? undefined,
    dueMs,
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
export function storedStatusOf(keys: Keys, row: Row): JobStatus & Whereabouts {
  return decode<JobStatus>(keys, row, ({ state }) => ['pending', 'done', 'failed'].includes(state));
}

/** The status as callers see it. @throws KvError as `jobOf`. */
export function statusOf(keys: Keys, row: Row): JobStatus {
  const { order: _order, group: _group, dueMs: _dueMs, ...status } = storedStatusOf(keys, row);
  return status;
}

/** @throws KvError as `jobOf`. */
export function checkpointOf(keys: Keys, row: Row): StoredCheckpoint {
  return decode<StoredCheckpoint>(keys, row, ({ atMs }) => Number.isFinite(atMs));
}

/** @throws KvError as `jobOf`. */
export function takesOf(keys: Keys, row: Row): readonly Take[] {
  const isTake = ([wallMs, jobs]: Take): boolean => Number.isFinite(wallMs) && jobs > 0;
  return decode<{ takes: Take[] }>(keys, row, ({ takes }) => takes.every(isTake)).takes;
}

/** @throws KvError as `jobOf`. */
export function holderOf(keys: Keys, row: Row): string {
  return decode<{ holder: string }>(keys, row, ({ holder }) => typeof holder === 'string').holder;
}

function isJob({ id, group, attempts, keepMs }: StoredJob): boolean {
  const hasNames = typeof id === 'string' && (group === null || typeof group === 'string');
  return hasNames && Number.isSafeInteger(attempts) && Number.isSafeInteger(keepMs);
}

function decode<T>(keys: Keys, { key, value }: Row, isValid: (found: T) => boolean): T {
  let said = FOREIGN;
  let cause: unknown;
  try {
    const { v, ...fields } = JSON.parse(value);
    if (v === VERSION && isValid(fields)) return fields;
    if (v > VERSION) said = `has format ${v}, and this build reads ${VERSION}; upgrade quorate`;
  } catch (error) {
    cause = error;
  }
  throw unreadable(keys, key, said, cause);
}

function unreadable({ what }: Keys, key: string, said: string, cause?: unknown): KvError {
  const text = `${what}: the key ${JSON.stringify(key)} ${said}`;
  return new KvError('INVALID_ARGUMENT', text, { cause });
}

/**
 * A caller's value as JSON; undefined stays undefined.
 * @throws KvError INVALID_ARGUMENT if JSON cannot hold it; TOO_LARGE.
 */
export function jsonOf(
  what: string,
  value: unknown,
  bytesMax: number,
  replacer?: typeof refuseLoss,
): string | undefined {
  if (value === undefined) return undefined;
  // A forgotten await would store "{}".
  const accepts = (given: unknown): boolean =>
    !['function', 'symbol'].includes(typeof given) && !(given instanceof Promise);
  check(what, value, { expected: 'a value that JSON can hold', accepts });
  let text: string;
  try {
    text = JSON.stringify(value, replacer) ?? 'null';
  } catch (cause) {
    throw new KvError('INVALID_ARGUMENT', `${what} is not JSON: ${messageOf(cause)}`, { cause });
  }
  const bytes = Buffer.byteLength(text);
  if (bytes <= bytesMax) return text;
  const said = `${what} has ${grouped(bytes)} bytes as JSON; at most ${grouped(bytesMax)} fit`;
  throw new KvError('TOO_LARGE', `${said}: store it elsewhere, and pass its name`);
}

/** JSON alone would store a full Map as `{}`. */
export function refuseLoss(_name: string, value: unknown): unknown {
  const lost = contentLossOf(value);
  if (lost === null) return value;
  throw new TypeError(`it holds ${lost}; use plain objects, arrays, strings or finite numbers`);
}
