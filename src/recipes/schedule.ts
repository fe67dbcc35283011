import { setTimeout as sleep } from 'node:timers/promises';
import { KvError } from '../api/index.ts';
import type { Clerk, Transaction } from '../client/index.ts';
import {
  CLERK,
  check,
  checkOptions,
  FUNCTION,
  NAME,
  type Rules,
  STRING,
  segment,
} from './arguments.ts';
import { latestDue, parseCron } from './due-times.ts';
import { lead } from './exclusive.ts';
import { isInterruption, warn } from './failures.ts';
import { type Held, HOLD_RULES, type HoldOptions, type Run } from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of `schedule`. */
export interface ScheduleOptions extends HoldOptions {
  /** IANA name. Default: `UTC`, so that machines in different zones agree. */
  readonly timezone?: string;
  /** If several runs are overdue: make only the `latest` (default), or `all` in order. */
  readonly catchUp?: 'latest' | 'all';
  /** Gets the error of a failed run, which is not repeated. Default: a process warning. */
  readonly onError?: (error: unknown, dueAt: Date) => unknown;
}

/** The argument of scheduled work. */
export interface ScheduledRun extends Run {
  /** The time that the pattern names. It is the same if the run is repeated. */
  readonly dueAt: Date;
}

interface Job {
  /** Holds the due time of the last finished run, as ISO text. */
  readonly key: string;
  readonly work: (run: ScheduledRun) => unknown;
  readonly onError: NonNullable<ScheduleOptions['onError']>;
}

const RULES: Rules<ScheduleOptions> = {
  ...HOLD_RULES,
  timezone: STRING,
  catchUp: {
    expected: '"latest" or "all"',
    accepts: (value) => value === 'latest' || value === 'all',
  },
  onError: FUNCTION,
};

/**
 * Runs `work` at the times of a cron pattern, in one of the processes that schedule `name`. Writes
 * to `tx` commit once for a due time. Resolves when the signal is aborted or no due time is left.
 * @throws KvError if the clerk is closed or refused; an error that `onError` throws.
 */
export async function schedule(
  clerk: Clerk,
  name: string,
  cron: string,
  work: (run: ScheduledRun) => unknown,
  options: ScheduleOptions = {},
): Promise<void> {
  check('schedule: clerk', clerk, CLERK);
  check('schedule: name', name, NAME);
  check('schedule: cron', cron, { ...STRING, expected: 'a pattern such as "0 3 * * *"' });
  check('schedule: work', work, FUNCTION);
  checkOptions('schedule', options, RULES);
  const times = parseCron(cron, options.timezone ?? 'UTC');
  const prefix = `schedule/${segment(name)}/`;
  const report: Job['onError'] = (error, dueAt) =>
    warn(`schedule ${JSON.stringify(name)}: the run of ${dueAt.toISOString()} failed`, error);
  const job = { key: `${prefix}last`, work, onError: options.onError ?? report };
  const runAll = async (held: Held): Promise<void> => {
    let last = await held.atomically((tx) => lastOrNow(tx, job.key));
    for (let first = times.nextRun(last); first !== null; first = times.nextRun(last)) {
      await sleepUntil(first, held.signal);
      last = options.catchUp === 'all' ? first : latestDue(times, { first, now: new Date() });
      await runOne(held, job, last);
    }
  };
  await lead(clerk, `${prefix}leader`, runAll, options);
}

/** A new schedule stores its start, so that even its first run is made up after an outage. */
async function lastOrNow(tx: Transaction, key: string): Promise<Date> {
  const stored = await tx.get(key);
  const last = stored === null ? new Date() : new Date(stored);
  if (stored === null) tx.put(key, last.toISOString());
  else if (last.toJSON() !== stored) {
    const said = `the key ${JSON.stringify(key)} holds no ISO time; delete it, or use another name`;
    throw new KvError('INVALID_ARGUMENT', `schedule: ${said}`);
  }
  return last;
}

async function runOne(held: Held, { key, work, onError }: Job, dueAt: Date): Promise<void> {
  const { atomically, signal, fencingToken } = held;
  const finish = (tx: Transaction): void => tx.put(key, dueAt.toISOString());
  try {
    await atomically(async (tx) => {
      await work({ tx, signal, fencingToken, dueAt: new Date(dueAt) });
      finish(tx);
    });
  } catch (error) {
    // The next leader repeats an interrupted run.
    if (signal.aborted || isInterruption(error)) throw error;
    await onError(error, new Date(dueAt));
    await atomically(finish);
  }
}

async function sleepUntil(time: Date, signal: AbortSignal): Promise<void> {
  for (;;) {
    const restMs = time.getTime() - Date.now();
    if (restMs <= 0) return;
    await sleep(Math.min(restMs, RECIPE_LIMITS.clockCheckMs), undefined, { signal });
  }
}
