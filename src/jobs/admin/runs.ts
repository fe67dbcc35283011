import type { Entry } from '../../client/index.ts';
import { jobOf, longRunsOf, orderOf, type StoredRun } from '../format/index.ts';
import { givenGroup } from '../records/lanes.ts';
import {
  type Access,
  EXAMINED_KEYS_MAX,
  KEYS_PER_READ,
  LISTED_CHARACTERS_MAX,
  SAMPLE_SIZE,
  workerOf,
} from '../records/lookup.ts';
import type { Survey } from './woken.ts';

/* Reads the workers' records of their long runs. */

/** An attempt of a step that has lasted for some seconds. */
export interface RunningStep {
  readonly name: string;
  /** Counts from 1. */
  readonly attempt: number;
  readonly since: Date;
}

/** The present run of a job. Its times are those of its worker's clock. */
export interface RunningFields {
  /** Null unless the job has run for some seconds, and is among its worker's 200 oldest runs. */
  readonly runningSince: Date | null;
  /** The steps of that run as `{ name, attempt, since }`, the oldest first. */
  readonly runningSteps: readonly RunningStep[];
}

/** A run that has lasted for some seconds. */
export interface LongRun extends RunningFields {
  readonly id: string;
  readonly group: string | null;
  readonly runningSince: Date;
  /** Jobs of its group that wait for it. */
  readonly behind: number;
}

export const NOT_RUNNING: RunningFields = { runningSince: null, runningSteps: [] };

/** Returns a function that takes a key below `taken`. It reads each worker's record once. */
export function runReader(queue: Access): (taken: Entry) => Promise<RunningFields> {
  const { keys } = queue;
  const byWorker = new Map<string, readonly StoredRun[] | null>();
  return async ({ key, modRevision }) => {
    const worker = workerOf(keys, key);
    if (!byWorker.has(worker))
      byWorker.set(worker, await queue.read(keys.longRuns + worker, longRunsOf));
    const run = byWorker
      .get(worker)
      ?.find(({ order, revision }) => order === orderOf(key) && revision === modRevision);
    return run === undefined ? NOT_RUNNING : shownRun(run);
  };
}

/** The longest run, and the longest one for which other jobs of its group wait. */
export async function longestRuns(
  survey: Survey,
  hasWaiting: boolean,
): Promise<{ longestRun: LongRun | null; blockingRun: LongRun | null; waitsForRoom: boolean }> {
  const { queue, tolerate } = survey;
  const { keys } = queue;
  const oldest = await oldestRuns(survey);
  const waitsForRoom = oldest.some(({ run }) => run.waitsForRoom);
  let longestRun: LongRun | null = null;
  for (const { key, run } of oldest) {
    const entry = await queue.get(key);
    const job = entry?.modRevision === run.revision ? tolerate(() => jobOf(keys, entry)) : null;
    if (job === null) continue;
    const { id, group } = job;
    const behind =
      group === null || !hasWaiting ? 0 : await queue.count({ prefix: keys.line(group) });
    const found = { id, group: givenGroup(job), ...shownRun(run), behind };
    longestRun ??= found;
    if (behind > 0) return { longestRun, blockingRun: found, waitsForRoom };
    if (!hasWaiting) break;
  }
  return { longestRun, blockingRun: null, waitsForRoom };
}

/** The oldest first. A record keeps ended runs for any time, and they must not displace others. */
async function oldestRuns({ queue, tolerate }: Survey): Promise<{ key: string; run: StoredRun }[]> {
  const { keys } = queue;
  const oldest: { key: string; run: StoredRun }[] = [];
  let [characters, keysLeft] = [0, EXAMINED_KEYS_MAX];
  for await (const record of queue.scan(keys.longRuns, { limit: KEYS_PER_READ })) {
    const prefix = keys.takenBy(record.key.slice(keys.longRuns.length));
    const latestMs = oldest[SAMPLE_SIZE - 1]?.run.sinceMs ?? Infinity;
    const runs = tolerate(() => longRunsOf(keys, record)) ?? [];
    const older = new Map(
      runs.flatMap((run) => (run.sinceMs < latestMs ? [[prefix + run.order, run] as const] : [])),
    );
    const taken = older.size === 0 ? [] : queue.scan(prefix, { keysOnly: true, limit: keysLeft });
    for await (const { key, modRevision } of taken) {
      const run = older.get(prefix + orderOf(key));
      if (run?.revision === modRevision) oldest.push({ key, run });
      keysLeft--;
    }
    oldest.sort((a, b) => a.run.sinceMs - b.run.sinceMs).splice(SAMPLE_SIZE);
    characters += record.value.length;
    if (characters >= LISTED_CHARACTERS_MAX || keysLeft === 0) break;
  }
  return oldest;
}

function shownRun({ sinceMs, steps }: StoredRun): Pick<LongRun, keyof RunningFields> {
  return {
    runningSince: new Date(sinceMs),
    runningSteps: steps.map(({ name, attempt, sinceMs: ms }) => ({
      name,
      attempt,
      since: new Date(ms),
    })),
  };
}
