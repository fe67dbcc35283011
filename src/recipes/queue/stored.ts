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
 */

const VERSION = 1;
const DUE_DIGITS = 15;
const KEY_OF_QUEUE = /^queue\/([^/]+)\/(?:busy|failed|id|later|line|ready|taken|worker)\//;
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
}

export interface StoredFailure extends StoredJob {
  /** A retry gives the job its old place. */
  readonly order: string;
  readonly failedMs: number;
  readonly error: string;
}

/** The state of a job. `attempts` counts those that have ended, and `error` is the last failure. */
export type JobStatus<Result = unknown> =
  | {
      /** The job waits or runs. */
      readonly state: 'pending';
      readonly attempts: number;
      readonly error?: string;
      /** The last report of the running attempt. */
      readonly progress?: unknown;
    }
  | { readonly state: 'done'; readonly attempts: number; readonly result: Result }
  | { readonly state: 'failed'; readonly attempts: number; readonly error: string };

/** The keys of one queue. Fields are prefixes. */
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

/** The value of any key of a queue. */
export function encode(
  fields: StoredJob | StoredFailure | JobStatus | { readonly holder?: string },
): string {
  return JSON.stringify({ v: VERSION, ...fields });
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
export function statusOf(keys: Keys, row: Row): JobStatus {
  return decode<JobStatus>(keys, row, ({ state }) => ['pending', 'done', 'failed'].includes(state));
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
 * A copy of a caller's value, as readers will get it.
 * @throws KvError INVALID_ARGUMENT if JSON cannot hold it; TOO_LARGE.
 */
export function asStored(
  what: string,
  value: unknown,
  bytesMax: number,
  replacer?: typeof refuseLoss,
): unknown {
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
  if (bytes <= bytesMax) return JSON.parse(text);
  const said = `${what} has ${grouped(bytes)} bytes as JSON; at most ${grouped(bytesMax)} fit`;
  throw new KvError('TOO_LARGE', `${said}: store it elsewhere, and pass its name`);
}

/** JSON alone would store a full Map as `{}`. */
export function refuseLoss(_name: string, value: unknown): unknown {
  const lost = contentLossOf(value);
  if (lost === null) return value;
  throw new TypeError(`it holds ${lost}; use plain objects, arrays, strings or finite numbers`);
}
