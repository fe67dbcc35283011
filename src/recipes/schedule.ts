import { setTimeout as sleep } from 'node:timers/promises';
import type { Cron } from 'croner';
import { KvError } from '../api/index.ts';
import type { Clerk, Transaction } from '../client/index.ts';
import { simulator } from '../io/index.ts';
import {
  check,
  checkClerk,
  checkOptions,
  FUNCTION,
  NAME,
  type Rules,
  STRING,
  segment,
} from './arguments.ts';
import { latestDue, parseCron } from './due-times.ts';
import { lead } from './exclusive.ts';
import { isInterruption, warn, whenThereIsRoom } from './failures.ts';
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
  /** Holds the due time of the last finished run as ISO text, or the pattern's start if later. */
  readonly lastKey: string;
  /** Holds the pattern in force, as JSON. Release 0.1.0 did not store it. */
  readonly patternKey: string;
  readonly pattern: string;
  readonly work: (run: ScheduledRun) => unknown;
  readonly onError: NonNullable<ScheduleOptions['onError']>;
  readonly catchUp: NonNullable<ScheduleOptions['catchUp']>;
  /** The due time that this process began last, how often it began it, and the work's runs. */
  begun: { readonly dueMs: number; readonly count: number; runs: number } | null;
}

/** The state that a leader finds. */
interface Found {
  readonly last: Date;
  /** The stored pattern, if it differs from the job's. */
  readonly former: Cron | null;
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
  checkClerk('schedule', clerk);
  check('schedule: name', name, NAME);
  check('schedule: cron', cron, { ...STRING, expected: 'a pattern such as "0 3 * * *"' });
  check('schedule: work', work, FUNCTION);
  checkOptions('schedule', options, RULES);
  const { timezone = 'UTC', catchUp = 'latest' } = options;
  const times = parseCron(cron, timezone);
  const prefix = `schedule/${segment(name)}/`;
  const report: Job['onError'] = (error, dueAt) =>
    warn(`schedule ${JSON.stringify(name)}: the run of ${dueAt.toISOString()} failed`, error);
  const job: Job = {
    lastKey: `${prefix}last`,
    patternKey: `${prefix}pattern`,
    pattern: JSON.stringify({ cron, timezone }),
    work: simulator.watched(`schedule ${JSON.stringify(name)}`, work),
    onError: options.onError ?? report,
    catchUp,
    begun: null,
  };
  const runAll = async (held: Held): Promise<void> => {
    let last = await takeOver(held, job);
    for (let first = times.nextRun(last); first !== null; first = times.nextRun(last)) {
      await sleepUntil(first, held.signal);
      last = await runOverdue(held, job, times, { first, now: new Date() });
    }
  };
  await lead(clerk, `${prefix}leader`, runAll, options);
}

/**
 * Returns the time after which the job's pattern counts. A changed pattern begins now, because its
 * earlier times were never due. The overdue runs of the former pattern are made first.
 */
async function takeOver(held: Held, job: Job): Promise<Date> {
  const now = new Date();
  const { last, former } = await record(held, (tx) => readOrStart(tx, job, now));
  if (last.getTime() > Date.now() + RECIPE_LIMITS.futureRunMsMax) {
    const said = `the key ${JSON.stringify(job.lastKey)} is in the future`;
    const advice = 'check the clocks, then delete it and restart this process';
    warn('schedule', `${said}, so nothing runs before ${last.toISOString()}; ${advice}`);
  }
  if (former === null) return last;
  let first = former.nextRun(last);
  while (first !== null && first <= now) {
    first = former.nextRun(await runOverdue(held, job, former, { first, now }));
  }
  const start = last > now ? last : now;
  await record(held, (tx) => {
    tx.put(job.lastKey, start.toISOString());
    tx.put(job.patternKey, job.pattern);
  });
  return start;
}

/** A new schedule stores its start, so that even its first run is made up after an outage. */
async function readOrStart(tx: Transaction, job: Job, now: Date): Promise<Found> {
  const [time, pattern] = await Promise.all([tx.get(job.lastKey), tx.get(job.patternKey)]);
  const last = time === null ? now : new Date(time);
  if (time === null) tx.put(job.lastKey, last.toISOString());
  else if (last.toJSON() !== time) throw foreignKey(job.lastKey, 'ISO time');
  if (pattern === null) tx.put(job.patternKey, job.pattern);
  if (pattern === null || pattern === job.pattern) return { last, former: null };
  try {
    const { cron, timezone } = JSON.parse(pattern);
    return { last, former: parseCron(cron, timezone) };
  } catch (cause) {
    throw foreignKey(job.patternKey, 'pattern', { cause });
  }
}

function foreignKey(key: string, expected: string, options: ErrorOptions = {}): KvError {
  const said = `the key ${JSON.stringify(key)} holds no ${expected}`;
  const advice = 'delete it, or use another name';
  return new KvError('INVALID_ARGUMENT', `schedule: ${said}; ${advice}`, options);
}

/** Makes one of the runs from `first` to `now`, and returns its due time. */
async function runOverdue(
  held: Held,
  job: Job,
  times: Cron,
  overdue: { first: Date; now: Date },
): Promise<Date> {
  const { atomically, signal, fencingToken } = held;
  const { work, onError } = job;
  const dueAt = job.catchUp === 'all' ? overdue.first : latestDue(times, overdue);
  const finish = (tx: Transaction): void => tx.put(job.lastKey, dueAt.toISOString());
  try {
    const begun = countAttempt(job, dueAt.getTime());
    await atomically(async (tx) => {
      await work({ tx, signal, fencingToken, run: ++begun.runs, dueAt: new Date(dueAt) });
      finish(tx);
    });
  } catch (error) {
    // The next leader repeats an interrupted run. The fence throws if the leadership is lost.
    if (signal.aborted || isInterruption(error, signal)) throw error;
    await atomically(() => {});
    await onError(error, new Date(dueAt));
    await record(held, finish);
  }
  return dueAt;
}

/** A transaction on the schedule's own keys. */
function record<T>(held: Held, body: (tx: Transaction) => T | Promise<T>): Promise<T> {
  return whenThereIsRoom('schedule', held.signal, () => held.atomically(body));
}

/** Work that blocks the event loop loses the leadership in every attempt. */
function countAttempt(job: Job, dueMs: number): NonNullable<Job['begun']> {
  const { count, runs } = job.begun?.dueMs === dueMs ? job.begun : { count: 0, runs: 0 };
  if (count === RECIPE_LIMITS.attemptsMax) {
    const said = `the run was interrupted ${count} times, and is skipped; raise leaseTtlMs`;
    throw new KvError('LEASE_LOST', `schedule: ${said}`);
  }
  job.begun = { dueMs, count: count + 1, runs };
  return job.begun;
}

async function sleepUntil(time: Date, signal: AbortSignal): Promise<void> {
  for (;;) {
    const restMs = time.getTime() - Date.now();
    if (restMs <= 0) return;
    await sleep(Math.min(restMs, RECIPE_LIMITS.clockCheckMs), undefined, { signal });
  }
}
