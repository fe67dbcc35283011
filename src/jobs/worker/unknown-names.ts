import type { Condition, Entry } from '../../client/index.ts';
import { warnOnce } from '../../io/index.ts';
import { withoutTimeout } from '../../work/index.ts';
import { ifReadable, type Located, type StoredJob, storedWorkerOf } from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { readableJob } from '../records/lookup.ts';
import { firstEntries, reserveWrite, type WorkerContext, write } from '../run/context.ts';
import { along, defer, wake } from '../transitions/moves.ts';
import {
  DEFERRAL_PAUSE,
  lastFailureOf,
  unknownNameError,
  unknownNamesDueMs,
  waitReasonOf,
} from '../transitions/wait-reason.ts';
import { MAINTENANCE_MS_PER_READ } from './roles.ts';

/*
 * A worker puts back a job whose name it lacks. Another worker may know the name, and be free a
 * moment later, so the pause is short and random. But each worker's key lists its names. If none
 * has this one, the job waits for minutes, and the keeper wakes it when such a worker arrives.
 */

/** A worker's key lists the names of its handlers if they fit into this length. */
export const WORKER_NAMES_CHARACTERS_MAX = 16 * 1024;

/** The workers at one revision. */
interface Workers {
  readonly mayKnow: (job: StoredJob) => boolean;
  /** Holds until another worker arrives. */
  readonly condition: Condition;
}

/** Absent `names` stand for all. */
export function hasHandler(names: ReadonlySet<string> | undefined, job: StoredJob): boolean {
  return names?.has(job.name ?? 'default') !== false;
}

/** The field `names` of a worker's key. */
export function listedNames({ names }: WorkerContext): string[] | undefined {
  const list = names && [...names];
  return String(list).length <= WORKER_NAMES_CHARACTERS_MAX ? list : undefined;
}

export class UnknownNames {
  readonly #context: WorkerContext;
  /** Such jobs in about the last `DEFERRAL_PAUSE.maxMs` before `#countedMs`. */
  #recent = 0;
  #countedMs = Number.NEGATIVE_INFINITY;
  #lastRead: { readonly atMs: number; readonly workers: Promise<Workers> } | null = null;

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** The job must not wait for a predecessor any more. */
  async defer(taken: Located): Promise<void> {
    const context = this.#context;
    const { keys } = context;
    const said = unknownNameError(taken.job);
    const advice = 'Such jobs, and later jobs of their groups, wait for a worker with that handler';
    warnOnce('QUORATE_UNKNOWN_JOB', `${keys.what}: ${said}. ${advice}`);
    const { mayKnow, condition } = await this.#workers();
    const nowMs = Date.now();
    const error = lastFailureOf(taken.job) ?? said;
    const until = (dueMs: number) => defer(keys, taken, { dueMs, error, after: undefined }, nowMs);
    if (!mayKnow(taken.job)) {
      const move = along(until(unknownNamesDueMs(nowMs)), [], [condition]);
      if ((await write(context, move)).succeeded) return;
    }
    await write(context, until(nowMs + this.#shortPauseMs()));
  }

  #workers(): Promise<Workers> {
    const atMs = this.#context.clock.nowMs();
    if (this.#lastRead === null || atMs - this.#lastRead.atMs > DEFERRAL_PAUSE.firstMs)
      this.#lastRead = { atMs, workers: readWorkers(this.#context) };
    return this.#lastRead.workers;
  }

  /** It grows with the number of such jobs, which would otherwise keep the store busy. */
  #shortPauseMs(): number {
    const { clock, random } = this.#context;
    const nowMs = clock.nowMs();
    this.#recent = 1 + this.#recent * Math.exp((this.#countedMs - nowMs) / DEFERRAL_PAUSE.maxMs);
    this.#countedMs = nowMs;
    const longestMs = DEFERRAL_PAUSE.firstMs + this.#recent * MAINTENANCE_MS_PER_READ;
    return Math.ceil(Math.min(longestMs, DEFERRAL_PAUSE.maxMs) * (0.5 + random() / 2));
  }
}

/** The keeper's task after the arrival of a worker: wakes the jobs that have got a handler. */
export async function wakeKnownNames(context: WorkerContext, signal: AbortSignal): Promise<void> {
  const { clerk, keys } = context;
  const firstMs = unknownNamesDueMs(Date.now());
  let workers: Promise<Workers> | undefined;
  const wakeIfKnown = async (entry: Entry): Promise<void> => {
    const place = readableJob(keys, entry);
    if (place === null || waitReasonOf(place.job).type !== 'unknownName') return;
    workers ??= readWorkers(context);
    if ((await workers).mayKnow(place.job))
      await reserveWrite(context, place.job.id, wake(keys, place, Date.now()));
  };
  // A worker whose clock is ahead may have chosen the second time.
  for (const prefix of [firstMs, unknownNamesDueMs(firstMs)].map((ms) => keys.dueAt(ms))) {
    for (let from = prefix; ;) {
      const page = await firstEntries(
        { clerk, signal },
        { prefix, from },
        { limit: MOVED_JOBS_MAX },
      );
      if (page.length === 0) break;
      await Promise.all(page.map(wakeIfKnown));
      from = `${page.at(-1)?.key}\0`;
    }
  }
}

async function readWorkers({ clerk, keys, signal }: WorkerContext): Promise<Workers> {
  const key = { prefix: keys.workers };
  let names: Set<string> | undefined = new Set();
  // A worker that arrives later has a higher revision than all of these.
  let revision = 0;
  for await (const entry of clerk.scan(key, withoutTimeout(signal))) {
    const listed = ifReadable(() => storedWorkerOf(keys, entry))?.names;
    if (listed === undefined) names = undefined;
    for (const name of listed ?? []) names?.add(name);
    revision = Math.max(revision, entry.modRevision);
  }
  return {
    mayKnow: (job) => hasHandler(names, job),
    condition: { key, is: 'less', modRevision: revision + 1 },
  };
}
