import { KvError } from '../../api/index.ts';
import type { CallOptions, Condition, Entry, Step } from '../../client/index.ts';
import { failPreparation } from '../../client/internal.ts';
import { hasCode } from '../../work/index.ts';
import {
  callOf,
  encode,
  endOf,
  failureOf,
  GUARDS,
  guardName,
  ifReadable,
  type Keys,
  type Located,
  orderOf,
  pointedIdOf,
  type QueueSettings,
  runsOf,
  SECTIONS,
  STORED_NAMES_MAX,
  type StoredFailure,
  statusOf,
  storedWorkerOf,
  WORKER_NAME_ENDS,
} from '../format/index.ts';
import { LARGE_JOBS_MAX, MOVED_JOBS_MAX } from '../records/batches.ts';
import { orderedGroupOf } from '../records/lanes.ts';
import {
  Access,
  type Found,
  findJob,
  type QueueStore,
  stateOf,
  workerOf,
} from '../records/lookup.ts';
import { tellParent } from '../records/parents.ts';
import { chosenKeepMs, keepsHistory, readSettings } from '../records/settings.ts';
import { type JobRows, losersOf, readHistory, readRows } from '../records/timeline.ts';
import {
  dueAfter,
  excludesOthers,
  fenceOf,
  forget,
  freeKey,
  markStopping,
  noticeOf,
  RETRIES_MAX,
  unmark,
  useReserve,
} from '../records/writes.ts';
import {
  afterRun,
  along,
  cancel,
  cancelLost,
  changePriority,
  type Move,
  remove,
  reschedule,
  retry,
  suspend,
} from '../transitions/moves.ts';
import { waitReasonOf } from '../transitions/wait-reason.ts';
import { findCleanUp, nameRights, riskOfCleanUp } from './clean-up.ts';
import { readIdleMark } from './idle-jobs.ts';
import { changePages, countChanges } from './pages.ts';
import { type LeftJobs, noLeftJobs, type RetryChoice, RetryPlan } from './retry-plan.ts';

/* Changes by an operator. The recipe, the command and the dashboard share this code. */

/** `retryAll` keeps the order of so many jobs in groups. */
const SORTED_RETRIES_MAX = 100_000;

/** See `Queue.cancel`. Deleting the job's key breaks the fence of its worker. */
export async function cancelJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  const queue = new Access(store, keys, calls);
  const settings = await readSettings(queue);
  const moveFor = async ({ place, claim }: Found): Promise<Move> =>
    place === null ? cancelLost(keys, id, claim) : await planCancel(queue, place, settings);
  return await changePending(queue, id, moveFor, settings);
}

/** The transaction that removes a pending job. */
export async function planCancel(
  queue: Access,
  place: Located,
  settings: QueueSettings,
): Promise<Move> {
  const { keys } = queue;
  const history = keepsHistory(place.job, settings) ? await readHistory(queue, place) : undefined;
  const keepMs = chosenKeepMs(place.job, settings) ?? place.job.keepMs;
  const end = { code: 'JOB_CANCELLED', message: 'the child job was cancelled' } as const;
  const told = [...tellParent(keys, place.job, end), ...(await tellSuccessor(queue, place))];
  const held = await holdIfRunning(queue, place, settings);
  const steps = [...unmark(keys, place.job), ...told, ...held];
  if (place.entry.key.startsWith(keys.taken)) steps.push({ delete: keys.idleMarkOf(place.entry) });
  const txn = freeKey(keys, place.job);
  if (txn !== null) steps.push({ txn });
  if (held.length === 0 && (history !== undefined || told.length > 0))
    steps.push(useReserve(keys, place.job.id));
  return along(cancel(keys, place, { history, keepMs }), steps);
}

/** The jobs that a running one excludes wait for its handler, within its worker's `graceMs`. */
async function holdIfRunning(
  queue: Access,
  place: Located,
  { globalConcurrency }: QueueSettings,
): Promise<Step[]> {
  const { keys } = queue;
  const { entry, job } = place;
  if (stateOf(keys, entry.key) !== 'running') return [];
  const name = workerOf(keys, entry.key);
  const isLimited =
    globalConcurrency !== undefined || name.endsWith(WORKER_NAME_ENDS.globalConcurrency);
  if (!excludesOthers(job, isLimited)) return [];
  const worker = await queue.read(keys.workers + name, storedWorkerOf);
  return markStopping(keys, place, worker?.graceMs ?? 0);
}

/** Lets a worker wake the job that waits for this one's end. */
async function tellSuccessor(queue: Access, { job }: Located): Promise<Step[]> {
  const { keys } = queue;
  if (job.deduplication === undefined) return [];
  const pointer = await queue.get(keys.unique + job.deduplication);
  const id = (pointer && ifReadable(() => pointedIdOf(keys, pointer))) ?? job.id;
  return id === job.id ? [] : [noticeOf(keys, { id, name: job.id })];
}

/** Options of `reschedule`. */
export interface RescheduleOptions extends CallOptions {
  /** The sleep or the paused step whose time changes. Default: the one that `inspect` names. */
  readonly sleep?: string;
}

/** See `Queue.reschedule`. With `sleep: null`, the handler runs and none of its waits ends. */
export function rescheduleJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  delayMs: number,
  { sleep, ...calls }: CallOptions & { readonly sleep?: string | null },
): Promise<boolean> {
  const dueMs = dueAfter(delayMs);
  const queue = new Access(store, keys, calls);
  return changePending(queue, id, async ({ place, status }) => {
    if (place === null) return null;
    const { entry, job } = place;
    const mark = await readIdleMark(queue, entry);
    if (mark === null && !['ready', 'delayed'].includes(stateOf(keys, entry.key))) return null;
    const reason = waitReasonOf(mark === null ? job : { ...afterIdleRun(place), ...mark.waits });
    if (reason.type === 'predecessor') return null;
    const moveTo = (ms: number): Move =>
      mark === null
        ? reschedule(keys, place, { dueMs: ms }, Date.now())
        : endIdleRun(keys, place, mark.entry, status);
    const name = sleep ?? ('name' in reason ? reason.name : undefined);
    if (sleep === null || (name === undefined && runsOf(job) === 0)) return moveTo(dueMs);
    const order = orderOf(entry.key);
    const rows = await readRows(queue, { id, order });
    const waits = openWaitsOf(rows);
    const named = waits.find((wait) => wait.name === name && wait.section !== 'waits');
    // The sleep that has lost a race neither needs a move, nor makes up for another one.
    const losers = losersOf(rows.races);
    const own = waits.filter((wait) => !losers.has(SECTIONS[wait.section] + wait.name));
    const awaitsEvent = ((mark?.waits ?? job).waitsFor ?? []).some(
      (event) => !losers.has(SECTIONS.waits + event) && !losers.has(SECTIONS.steps + event),
    );
    const isGuessed = sleep === undefined && named?.section === 'steps';
    const hasLost = isGuessed && !own.includes(named) && (awaitsEvent || own.length > 0);
    if (isGuessed && !hasLost && awaitsEvent && delayMs <= 0 && mayHaveLost(named.row, rows)) {
      const said = `the sleep ${JSON.stringify(name)} may have lost a race, so it does not end`;
      throw keys.invalid(`reschedule: ${said}; to end it, name it in the option sleep`);
    }
    const moved = hasLost ? undefined : named;
    const hasSleep = own.some(({ section }) => section === 'steps');
    const isMissed = hasSleep && !own.some((wait) => wait === moved);
    // A job in its backoff waits for none of its sleeps. A delay of 0 may only be meant to wake it.
    const isWaiting = mark !== null || 'name' in reason || job.waitsFor !== undefined;
    if (sleep === undefined && delayMs > 0 && isWaiting && isMissed) {
      const said = "it would not move the job's sleep, because another wait ends first";
      throw keys.invalid(`reschedule: ${said}; name the sleep, as in { sleep: 'deadline' }`);
    }
    const others = waits.flatMap((wait) => (wait === moved ? [] : (wait.row.dueMs ?? [])));
    if (moved !== undefined) {
      const { createRevision: _, ...row } = moved.row;
      const put = keys.checkpointsOf(id, order, moved.section) + name;
      return along(moveTo(Math.min(dueMs, ...others)), [{ put, value: encode({ ...row, dueMs }) }]);
    }
    if (sleep !== undefined) return null;
    // The job names no sleep, or it still has the name of an earlier one.
    return moveTo(hasLost ? Math.min(dueMs, ...others) : dueMs);
  });
}

/** Nothing records the losers of `Promise.race`, but a winner ends after the loser's start. */
function mayHaveLost(sleep: { atMs: number; createRevision: number }, rows: JobRows): boolean {
  return [...rows.steps.values(), ...rows.waits.values()].some(
    (row) =>
      (row.dueMs === undefined || row.isOver === true) &&
      (endOf(row) > sleep.atMs || row.createRevision >= sleep.createRevision),
  );
}

/** A run becomes idle only after progress, which resets the counters. */
function afterIdleRun({ job }: Located): Located['job'] {
  const counters = { attempts: 0, deaths: undefined, excuses: undefined };
  return afterRun(job, { runs: runsOf(job) + 1, ...counters }, Date.now());
}

/** An idle run has its times in memory. So its job becomes ready, and the next run reads them. */
function endIdleRun(keys: Keys, place: Located, mark: Entry, status: Found['status']): Move {
  const progress = status.state === 'pending' ? status.progress : undefined;
  const taken = { entry: place.entry, job: afterIdleRun(place) };
  const move = suspend(keys, taken, { dueMs: Date.now(), progress }, Date.now());
  return along(move, [{ delete: mark.key }], [fenceOf({ entry: mark })]);
}

/** The sleeps, pauses and waits for events that have not ended. */
function openWaitsOf(rows: JobRows) {
  return (['steps', 'retries', 'waits'] as const).flatMap((section) =>
    [...rows[section]].flatMap(([name, row]) => {
      const isOver = 'isOver' in row && row.isOver;
      const hasEnded = isOver || (section === 'retries' && rows.steps.has(name));
      return row.dueMs === undefined || hasEnded ? [] : { section, name, row };
    }),
  );
}

/** See `Queue.changePriority`. */
export function changeJobPriority(
  queue: Access,
  id: string,
  priority: number | null,
): Promise<boolean> {
  const { keys } = queue;
  return changePending(queue, id, async ({ place }) => {
    if (place === null) return null;
    if (priority !== null && orderedGroupOf(place.job) !== null) {
      const said = `a priority would break the order of the group of job ${JSON.stringify(id)}`;
      throw keys.invalid(`changePriority: ${said}; add such jobs with a groupConcurrency`);
    }
    if (stateOf(keys, place.entry.key) === 'running') return null;
    return changePriority(keys, place, priority, Date.now());
  });
}

/** False if the job is not pending, or if there is no move for it. */
async function changePending(
  queue: Access,
  id: string,
  moveFor: (found: Found) => Promise<Move | null>,
  settings: QueueSettings = {},
): Promise<boolean> {
  const { keys } = queue;
  for (let retries = 0; retries < RETRIES_MAX; retries++) {
    const found = await findJob(queue, id).catch((error: unknown) => {
      if (!hasCode(error, 'COMPACTED')) throw error;
    });
    if (found === undefined) continue;
    if (found?.status.state !== 'pending') return false;
    const move = await moveFor(found);
    if (move === null) return false;
    const compares: Condition[] = [];
    // A kept timeline must have each committed step, but fast steps must not prevent a cancel.
    if (found.place && keepsHistory(found.place.job, settings) && retries < RETRIES_MAX / 10)
      compares.push({
        key: { prefix: keys.checkpointsOf(id, null) },
        is: 'less',
        modRevision: found.revision + 1,
      });
    if (await queue.commit(along(move, [], compares))) return true;
  }
  const said = `job ${JSON.stringify(id)} changed its state during each of ${RETRIES_MAX} tries`;
  throw new KvError('CONFLICT', `${keys.what}: ${said}: pause the queue first`);
}

/** Stops or resumes the taking of jobs. False if the queue was in that state already. */
export async function setPaused(
  store: QueueStore,
  keys: Keys,
  isPaused: boolean,
  calls: CallOptions,
): Promise<boolean> {
  const key = keys.paused;
  const compares = [{ key, is: isPaused ? 'equal' : 'greater', version: 0 } as const];
  const step = isPaused ? { put: key, value: encode({ pausedMs: Date.now() }) } : { delete: key };
  return await new Access(store, keys, calls).commit({ compares, success: [step] });
}

/** Options of `retry` and `retryAll`. */
export interface RetryOptions extends CallOptions, RetryChoice {}

/** A failed job that `retry` leaves alone. */
interface Refusal {
  readonly reason: keyof LeftJobs;
  /** The rest of a sentence about the job. */
  readonly said: string;
  /** The steps among which the operator must choose. */
  readonly steps?: readonly string[];
}

/** See `Queue.retry`. The job gets its old place. */
export async function retryJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  options: RetryOptions,
): Promise<boolean> {
  const queue = new Access(store, keys, options);
  const outcome = await commitRetry(queue, options, await planRetry(queue, id, options));
  if (typeof outcome === 'boolean') return outcome;
  throw keys.invalid(`job ${JSON.stringify(id)} ${outcome.said}`);
}

/** Null if there is no job to retry. */
type PlannedRetry = { readonly move: Move; readonly failure: StoredFailure } | Refusal | null;

/** Plans again if a worker may have moved the job in the `failureQueue` meanwhile. */
async function commitRetry(
  queue: Access,
  options: RetryChoice,
  first: PlannedRetry,
): Promise<boolean | Refusal> {
  for (let [plan, retries] = [first, 0]; plan !== null; retries++) {
    if (!('move' in plan)) return plan;
    if (await queue.commit(plan.move).catch(nameRights(queue, plan.failure))) return true;
    const { id, cleanUp, failedMs } = plan.failure;
    if (!cleanUp) break;
    if (retries === RETRIES_MAX) {
      const said = 'its failureQueue keeps changing: try again';
      throw new KvError('CONFLICT', `${queue.keys.whatJob(id)}: ${said}`);
    }
    plan = await planRetry(queue, id, options, (now) => now.failedMs === failedMs);
  }
  return false;
}

function refusalOf(plan: RetryPlan, { force, from = [] }: RetryChoice): Refusal | null {
  const listOf = (names: readonly string[]): string =>
    names
      .slice(0, STORED_NAMES_MAX)
      .map((name) => JSON.stringify(name))
      .join(', ') + (names.length > STORED_NAMES_MAX ? ' and more' : '');
  const named = [from].flat();
  const unknown = named.filter((name) => !plan.open.includes(name));
  if (unknown.length > 0) {
    const advice = plan.open.length > 0 ? `choose from ${listOf(plan.open)}` : 'leave out from';
    return { reason: 'lacksStep', said: `has no failed step ${listOf(unknown)}: ${advice}` };
  }
  if (force === true || named.length > 0 || plan.inDoubt.length === 0) return null;
  const said = `ran more steps after step ${listOf(plan.inDoubt)} failed or was left unfinished`;
  const advice = 'inspect the job, then name a step with from, retry it with force, or discard it';
  return {
    reason: 'inDoubt',
    said: `${said}, and those steps may have undone its work: ${advice}`,
    steps: plan.inDoubt,
  };
}

/** A job takes its deduplication key back, unless a newer job has had it. Null in that case. */
export async function takeKeyBack(
  queue: Access,
  { id, deduplication }: StoredFailure,
): Promise<Move | null> {
  if (deduplication === undefined) return { compares: [], success: [] };
  const entry = await queue.get(queue.keys.unique + deduplication);
  if (entry === null || pointedIdOf(queue.keys, entry) !== id) return null;
  return { compares: [fenceOf({ entry })], success: [{ put: entry.key, value: entry.value }] };
}

/**
 * The refusal that another job causes. Only `force` overrides it. A child may run again if its
 * parent has failed and would await it again, or already does. `key` is from `takeKeyBack`.
 */
export async function refusalByOthers(
  queue: Access,
  failure: StoredFailure,
  key: Move | null,
): Promise<Refusal | null> {
  if (key === null) {
    const said = `was followed by a newer job for ${JSON.stringify(failure.deduplication)}`;
    return { reason: 'outdated', said: `${said}: discard it, or retry it with force` };
  }
  const risk = await riskOfCleanUp(queue, failure);
  if (risk !== null) return { reason: 'cleanUp', said: risk };
  if (failure.parent === undefined) return null;
  const parent = callOf(failure.parent);
  const own = queue.sibling(parent.queue);
  const rows = await readRows(own, parent);
  const row = rows.retries.get(parent.name);
  if (row !== undefined && row.startedMs === undefined) return null;
  const failed = await own.read(own.keys.failed + parent.id, failureOf);
  const plan = failed && new RetryPlan(failed, rows);
  if (plan?.inDoubt.length === 0 && plan.reopened({}).includes(parent.name)) return null;
  const why = 'which may have acted on the failure';
  const said = `is a child of job ${JSON.stringify(parent.id)}, ${why}`;
  const advice = 'inspect both jobs, then retry the child with force or discard it';
  return { reason: 'parent', said: `${said}: ${advice}` };
}

/** The job in the `failureQueue` would otherwise clean up after a success. */
async function removeCleanUp(failed: Access, failure: StoredFailure): Promise<Move> {
  const found = await findCleanUp(failed, failure);
  if (found === null) return { compares: [], success: [] };
  const { queue, place, state } = found;
  return state === 'failed'
    ? along(remove(queue.keys, place.entry), forget(queue.keys, place.job.id))
    : await planCancel(queue, place, await readSettings(queue));
}

/** Null if no such job has failed, or if `isWanted` says no. */
async function planRetry(
  queue: Access,
  id: string,
  options: RetryChoice,
  isWanted = (_: StoredFailure): boolean => true,
): Promise<PlannedRetry> {
  const { store, keys, calls } = queue;
  const entry = await queue.get(keys.failed + id);
  if (entry === null) return null;
  const failure = failureOf(keys, entry);
  if (!isWanted(failure)) return null;
  const rows = await readRows(queue, failure);
  const plan = new RetryPlan(failure, rows);
  const key = await takeKeyBack(queue, failure);
  // It precedes the refusals, so that its fence fails if the job begins after their look.
  const removal = await removeCleanUp(queue, failure).catch(nameRights(queue, failure));
  const own = refusalOf(plan, options);
  const other = options.force === true ? null : await refusalByOthers(queue, failure, key);
  // The operator must know both risks before she forces the retry.
  const refusal =
    own && other
      ? { ...own, reason: other.reason, said: `${own.said}; it also ${other.said}` }
      : (own ?? other);
  if (refusal !== null) return refusal;
  const { compares: ofKey = [], success: keySteps = [] } = key ?? {};
  const compares = [fenceOf({ entry }), ...ofKey];
  const names = plan.reopened(options);
  const reopened = names.map((name) => reopenStep(keys, failure, rows, name));
  if (options.force === true && plan.replayCheck !== null) {
    const put =
      keys.checkpointsOf(id, null) + failure.order + GUARDS + guardName('waiver', plan.replayCheck);
    reopened.unshift([{ put, value: encode({ atMs: Date.now() }) }]);
  }
  // The last steps are sent first, so the doubt is stored before its reason is deleted.
  for (const [name, { createRevision: _, ...row }] of rows.retries) {
    const put = keys.checkpointsOf(id, failure.order, 'retries') + name;
    if (plan.inDoubt.includes(name) && !names.includes(name))
      reopened.push([{ put, value: encode({ ...row, isInDoubt: true }) }]);
  }
  while (reopened.length > LARGE_JOBS_MAX) {
    const success = reopened.splice(-LARGE_JOBS_MAX).flat();
    if (!(await store.txn({ compares, success }, calls).catch(failPreparation)).succeeded)
      return null;
  }
  const steps = [...reopened.flat(), ...keySteps, ...removal.success];
  const conditions = [...ofKey, ...removal.compares];
  return { move: along(retry(keys, entry, failure, Date.now()), steps, conditions), failure };
}

/** The writes that give a step new attempts. */
function reopenStep(keys: Keys, { id, order }: StoredFailure, rows: JobRows, name: string): Step[] {
  const outcome = rows.steps.get(name);
  const row = rows.retries.get(name);
  const { atMs = outcome?.atMs ?? 0, errors = [], child } = row ?? {};
  const reopenedMs = Date.now();
  const earlierMs = row?.reopenedMs === undefined ? undefined : (row.failedMs ?? errors[0]?.atMs);
  const failedMs = earlierMs ?? outcome?.atMs ?? reopenedMs;
  return [
    { delete: keys.checkpointsOf(id, order) + name },
    {
      put: keys.checkpointsOf(id, order, 'retries') + name,
      value: encode({ atMs, attempts: 0, errors, child, reopenedMs, failedMs }),
    },
  ];
}

/** Deletes a failed job and frees its id, also if one of its two keys was deleted by hand. */
export async function discardJob(
  store: QueueStore,
  keys: Keys,
  id: string,
  calls: CallOptions,
): Promise<boolean> {
  const key = keys.failed + id;
  const queue = new Access(store, keys, calls);
  const entry = await queue.get(key);
  const claim = await queue.get(keys.id(id));
  const state = claim && statusOf(keys, claim).state;
  if (entry === null && state !== 'failed') return false;
  const move = remove(keys, { key, modRevision: entry?.modRevision ?? 0 });
  const compares = [{ key: keys.id(id), modRevision: claim?.modRevision ?? 0 }];
  // After the deletion of its status, a newer job may have the id.
  const steps = (state ?? 'failed') === 'failed' ? forget(keys, id) : [];
  return await queue.commit(along(move, steps, compares));
}

/** The result of `retryAllJobs`. */
export interface RetryReport {
  readonly retried: number;
  /** Jobs that need the operator's choice, or that lack a step of `from`. */
  readonly skipped: number;
  readonly left: LeftJobs;
  /** Some of the steps that those jobs have in doubt. */
  readonly steps: readonly string[];
}

/** Retries each failed job once, unless `retry` would refuse it. */
export async function retryAllJobs(
  store: QueueStore,
  keys: Keys,
  options: RetryOptions,
): Promise<RetryReport> {
  const queue = new Access(store, keys, options);
  const steps = new Set<string>();
  let skipped = 0;
  const left = noLeftJobs();
  const apply = async (plan: PlannedRetry): Promise<boolean> => {
    const outcome = await commitRetry(queue, options, plan);
    if (typeof outcome === 'boolean') return outcome;
    skipped++;
    left[outcome.reason]++;
    for (const name of outcome.steps ?? []) if (steps.size < STORED_NAMES_MAX) steps.add(name);
    return false;
  };
  // The first job that returns begins its group, so such jobs return last, in their old order.
  const grouped: Pick<StoredFailure, 'id' | 'order'>[] = [];
  const mayGoNow = (job: StoredFailure): boolean => {
    if (orderedGroupOf(job) === null || grouped.length === SORTED_RETRIES_MAX) return true;
    grouped.push({ id: job.id, order: job.order });
    return false;
  };
  let retried = await changeAllFailed(queue, (id) =>
    planRetry(queue, id, options, mayGoNow).then(apply),
  );
  grouped.sort((a, b) => (a.order < b.order ? -1 : 1));
  while (grouped.length > 0) {
    const plans = grouped.splice(0, MOVED_JOBS_MAX).map(({ id }) => planRetry(queue, id, options));
    await Promise.allSettled(plans);
    const commits = plans.map((plan) => plan.then(apply));
    retried = await countChanges(retried, commits);
  }
  return { retried, skipped, left, steps: [...steps] };
}

/** Returns the number of discarded jobs. */
export function discardAllJobs(store: QueueStore, keys: Keys, calls: CallOptions): Promise<number> {
  const queue = new Access(store, keys, calls);
  return changeAllFailed(queue, (id) => discardJob(store, keys, id, calls));
}

function changeAllFailed(queue: Access, change: (id: string) => Promise<boolean>): Promise<number> {
  const { failed } = queue.keys;
  return changePages(queue, failed, { keysOnly: true }, (page) =>
    page.map(({ key }) => change(key.slice(failed.length))),
  );
}
