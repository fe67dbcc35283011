import { KvError } from '../../api/index.ts';
import { segment } from '../../work/index.ts';

const DUE_DIGITS = 15;
const PRIORITY_DIGITS = 7;
export const FOREIGN = 'holds other data; delete it';

/** All queues are below this prefix. */
export const QUEUES = 'queue/';

/** The end of a worker's name shows these options to others, without a read. */
export const WORKER_NAME_ENDS = { prefetch: 'ffff', globalConcurrency: 'fffe' };

/** The due time of a job that waits for an event without a timeout: the year 9999. */
export const NEVER_MS = Date.UTC(9999, 0);

/** The parts of `checkpoint/ID/ORDER`, in the order of their keys. */
export const SECTIONS = {
  events: '.events/',
  races: '.races/',
  retries: '.retries/',
  waits: '.waits/',
  steps: '/',
};

export type Section = keyof typeof SECTIONS;

/** The rows that keep a replay from acting otherwise. They sort between events and races. */
export const GUARDS = '.guards/';

/**
 * The end of a `Promise.race`, the win of a timer before any step, the start of a step after a
 * failure, or an operator's leave to go on without one check.
 */
export type GuardKind = 'decision' | 'timer' | 'start' | 'waiver';

export function guardName(kind: GuardKind, name: string): string {
  return `${kind}/${name}`;
}

/** The keys of one queue. Fields are prefixes, except `paused`, `rate`, `settings` and `offset`. */
export class Keys {
  readonly name: string;
  /** Names the queue in errors. */
  readonly what: string;
  readonly root: string;
  readonly ready: string;
  /** It sorts directly before `later`, so that one watch covers both. */
  readonly notices: string;
  readonly later: string;
  readonly lines: string;
  readonly taken: string;
  readonly workers: string;
  readonly failed: string;
  readonly cancelled: string;
  readonly checkpoints: string;
  readonly paused: string;
  readonly rate: string;
  /** See `../records/settings.ts`. */
  readonly settings: string;
  /** See `../producer/order-offset.ts`. */
  readonly offset: string;
  /** See `../worker/long-runs.ts`. */
  readonly longRuns: string;
  /** See `../steps/idle-mark.ts`. */
  readonly idle: string;
  /** See `../worker/stopping-runs.ts`. */
  readonly stopping: string;
  /** See `../worker/recent-suspensions.ts`. */
  readonly suspended: string;
  /** See `../producer/deduplication.ts`. */
  readonly unique: string;
  /** See `../producer/schedules.ts`. */
  readonly schedules: string;
  readonly dueSchedules: string;
  readonly #namespace: string;

  /** `namespace` is put before all keys. */
  constructor(name: string, namespace = '') {
    this.name = name;
    this.what = `queue ${JSON.stringify(name)}`;
    this.root = `${namespace}${QUEUES}${segment(name)}/`;
    this.ready = `${this.root}ready/`;
    this.notices = `${this.root}later-notice/`;
    this.later = `${this.root}later/`;
    this.lines = `${this.root}line/`;
    this.taken = `${this.root}taken/`;
    this.workers = `${this.root}worker/`;
    this.failed = `${this.root}failed/`;
    this.cancelled = `${this.root}cancelled/`;
    this.checkpoints = `${this.root}checkpoint/`;
    this.paused = `${this.root}control/paused`;
    this.rate = `${this.root}control/rate`;
    this.settings = `${this.root}control/settings`;
    this.offset = `${this.root}control/offset`;
    this.longRuns = `${this.root}control/running/`;
    this.idle = `${this.root}control/idle/`;
    this.stopping = `${this.root}control/stopping/`;
    this.suspended = `${this.root}control/suspended/`;
    this.unique = `${this.root}control/unique/`;
    this.schedules = `${this.root}control/schedule/`;
    this.dueSchedules = `${this.root}control/due/`;
    this.#namespace = namespace;
  }

  /** Names a job in errors. */
  whatJob(id: string): string {
    return `${this.what}: job ${JSON.stringify(id)}`;
  }

  /** The error for a wrong call. */
  invalid(said: string): KvError {
    return new KvError('INVALID_ARGUMENT', `${this.what}: ${said}`);
  }

  /** The mark for one take of a job. */
  idleMarkOf({ key, modRevision }: { readonly key: string; readonly modRevision: number }): string {
    return `${this.idle}${key.slice(this.taken.length)}/${modRevision}`;
  }

  /** The keys of another queue in the same namespace. */
  sibling(name: string): Keys {
    return new Keys(name, this.#namespace);
  }

  /** The order keeps a job from inheriting the checkpoints of an earlier one with its id. */
  checkpointsOf(id: string, order: string | null, section: Section = 'steps'): string {
    return `${this.checkpoints}${segment(id)}/${order === null ? '' : order + SECTIONS[section]}`;
  }

  /** The row with a job's separate data. It sorts before all sections. */
  dataOf(id: string, order: string): string {
    return `${this.checkpointsOf(id, null)}${order}.data`;
  }

  /** The prefix of the notices that events have arrived for a job. */
  noticesOf(id: string): string {
    return `${this.notices}${segment(id)}/`;
  }

  /** The id of the job that has this checkpoint or notice. */
  ownerOf(key: string): string {
    return unescaped(key.slice(this.root.length).split('/')[1] ?? '');
  }

  id(id: string): string {
    return `${this.root}id/${id}`;
  }

  busy(group: string): string {
    return `${this.root}busy/${segment(group)}`;
  }

  /** The mark of the group in whose line this key is. */
  busyOfLine(key: string): string {
    return this.busy('') + key.slice(this.lines.length).split('/')[0];
  }

  line(group: string): string {
    return `${this.lines}${segment(group)}/`;
  }

  takenBy(worker: string): string {
    return `${this.taken}${worker}/`;
  }

  /** The prefix of the jobs that are due at this wall time. */
  dueAt(wallMs: number, folder: string = this.later): string {
    return `${folder}${String(wallMs).padStart(DUE_DIGITS, '0')}/`;
  }

  /** @throws KvError INVALID_ARGUMENT for a key that names no time. */
  dueMsOf(key: string, folder: string = this.later): number {
    const dueMs = Number.parseInt(key.slice(folder.length), 10);
    if (key.startsWith(this.dueAt(dueMs, folder)) && dueMs >= 0) return dueMs;
    throw unreadable(this, key, FOREIGN);
  }
}

/** The last part of a job's key. */
export function orderOf(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1);
}

/**
 * The end of a job's key below `ready`, `line` or `taken`, by which it sorts. That is its order,
 * unless its priority was changed. The order names the job's steps and its `key`, so it stays, and
 * a part with the new priority precedes it. No group ends with `%`, because `segment` escapes that.
 */
export function placeFor(
  order: string,
  { priority }: { readonly priority?: number | null | undefined },
): string {
  if (priority === undefined) return order;
  return `${rankOf(priority ?? undefined)}${order.replace(/^\+\d+-/, '')}%/${order}`;
}

/** The part of a key that `placeFor` has made. */
export function placeOf(key: string): string {
  const last = key.lastIndexOf('/');
  return key.slice((key[last - 1] === '%' ? key.lastIndexOf('/', last - 1) : last) + 1);
}

/** The start of the orders with this priority. It sorts before all orders without one. */
export function rankOf(priority: number | undefined): string {
  return priority === undefined ? '' : `+${String(priority).padStart(PRIORITY_DIGITS, '0')}-`;
}

export function priorityOf(order: string): number | null {
  return order.startsWith('+') ? Number.parseInt(order, 10) : null;
}

/** The first key after all keys of a prefix that ends with a slash. */
export function afterFolder(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}

/** The inverse of `segment`. */
export function unescaped(stored: string): string {
  return stored.replace(/%25|%2F/g, decodeURIComponent);
}

export function unreadable({ what }: Keys, key: string, said: string, cause?: unknown): KvError {
  const text = `${what}: the key ${JSON.stringify(key)} ${said}`;
  return new KvError('INVALID_ARGUMENT', text, { cause });
}
