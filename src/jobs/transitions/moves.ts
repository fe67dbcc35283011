import type { Condition, Span, Step } from '../../client/index.ts';
import { assert } from '../../lib/index.ts';
import {
  encode,
  failedStatus,
  type Keys,
  type Located,
  orderOf,
  pendingStatus,
  placeFor,
  placeOf,
  priorityOf,
  runsOf,
  type StoredFailure,
  type StoredHistory,
  type StoredJob,
  withField,
} from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { lacksLane, withoutLane } from '../records/lanes.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { stateOf } from '../records/lookup.ts';
import { fenceOf, forget, markOf } from '../records/writes.ts';
import { advance, enter, type Several } from './group-moves.ts';
import {
  END_OF_RUN,
  type State,
  TRANSITIONS,
  type Transition,
  type TransitionName,
} from './table.ts';
import { lastFailureOf } from './wait-reason.ts';

/*
 * One function for each row of table.ts, without I/O, clock or randomness. The assertions concern
 * only the caller's choices: the folder of a key, and the names of changed fields. A stored value
 * never reaches one, because anybody may have edited it.
 */

/** The wall clock of a keeper may be so far ahead. */
const CLOCK_SKEW_MS = 60_000;

/** A transaction that moves one job, if its fence holds. */
export interface Move {
  readonly compares: readonly Condition[];
  readonly success: readonly Step[];
}

type Fields = Pick<Transition, 'sets' | 'clears'>;
type Values<Row extends Fields> = {
  readonly [Field in Row['sets'][number]]?: StoredFailure[Field] | undefined;
};

/** The new values that a transition accepts. */
export type Changes<Name extends TransitionName> = Values<(typeof TRANSITIONS)[Name]>;

/** The move with further steps and conditions. */
export function along(
  move: Move,
  steps: readonly Step[],
  conditions: readonly Condition[] = [],
): Move {
  return { compares: [...move.compares, ...conditions], success: [...move.success, ...steps] };
}

/** Stores new jobs. Several must have the same group. The caller claims their ids. */
export function add(keys: Keys, { group, dueMs }: StoredJob, jobs: Several): Step {
  assert(group !== null || jobs.length === 1, 'only jobs of a group share a step');
  assert(group === null || dueMs === undefined, 'a new delayed job occupies no group');
  if (dueMs === undefined) return enter(keys, group, jobs);
  return { put: keys.dueAt(dueMs) + jobs[0].order, value: jobs[0].value };
}

/** Gives a job the data `json`. It keeps its id, order and group. A worker frees its lane. */
export function replace(
  keys: Keys,
  { entry, job: old }: Located,
  changes: Changes<'replace'>,
  json: string | undefined,
): Move {
  const job = changed(TRANSITIONS.replace, old, {
    ...changes,
    error: lastFailureOf(old),
    data: undefined,
  });
  const { dueMs, group } = job;
  const value = withField(encode(job), 'data', json);
  return rewriteQueued(keys, { entry, job }, group === null ? dueMs : undefined, value);
}

/** Sorts a job that does not run by another priority. */
export function changePriority(
  keys: Keys,
  { entry, job: old }: Located,
  priority: number | null,
  nowMs: number,
): Move {
  const wasDueMs = stateOf(keys, entry.key) === 'delayed' ? keys.dueMsOf(entry.key) : undefined;
  // A keeper that has read the due job would move its key to the old place, so that key must go.
  const dueMs = wasDueMs && wasDueMs + Number(wasDueMs <= nowMs + CLOCK_SKEW_MS);
  const changes = { priority: overrideOf(entry.key, priority), dueMs: dueMs ?? old.dueMs };
  const job = changed(TRANSITIONS.replace, old, changes);
  return rewriteQueued(keys, { entry, job }, dueMs, encode(job));
}

/** The field `priority` for the job with this key. It is absent while the order says the same. */
export function overrideOf(key: string, priority: number | null): StoredJob['priority'] {
  return priority === priorityOf(orderOf(key)) ? undefined : priority;
}

/** A job in a line stays there. Any other one is delayed until `dueMs`, or ready without that. */
function rewriteQueued(keys: Keys, place: Located, dueMs: number | undefined, value: string): Move {
  const { key } = place.entry;
  if (stateOf(keys, key) === 'waiting') {
    const line = key.slice(0, -placeOf(key).length);
    return rewrite('replaceInLine', keys, place, line + placeOfJob(place), value);
  }
  const to =
    dueMs === undefined ? keys.ready + placeOfJob(place) : keys.dueAt(dueMs) + orderOf(key);
  return rewrite('replace', keys, place, to, value);
}

function placeOfJob({ entry, job }: Located): string {
  return placeFor(orderOf(entry.key), job);
}

/** Makes a waiting job ready in a lane that is free. */
export function changeLane(keys: Keys, { entry, job: old }: Located, lane: string): Move {
  const job = changed(TRANSITIONS.changeLane, old, { group: lane });
  const move = rewrite('changeLane', keys, { entry, job }, keys.ready + placeOfJob({ entry, job }));
  return along(move, [markOf(keys.busy(lane))], [{ key: keys.busy(lane), version: 0 }]);
}

/** A job that has not begun gives its lane to one that waits in any lane of its group. */
export function yieldLane(keys: Keys, taken: Located, lane: string, urgent: Located): Move {
  const own = { ...taken, job: changed(TRANSITIONS.yieldLane, taken.job, {}) };
  const other = { ...urgent, job: changed(TRANSITIONS.changeLane, urgent.job, { group: lane }) };
  const back = rewrite('yieldLane', keys, own, keys.line(lane) + placeOfJob(own));
  const ahead = rewrite('changeLane', keys, other, keys.ready + placeOfJob(other));
  return along(back, ahead.success, ahead.compares);
}

/** Makes a due job ready. */
export function promote(keys: Keys, key: string, job: Pick<StoredJob, 'priority'> = {}): Step {
  return moveKey('promote', keys, key, keys.ready, placeFor(orderOf(key), job));
}

/** Ends a job's wait before its time. */
export function wake(
  keys: Keys,
  place: Located,
  nowMs: number,
  changes: Changes<'wake'> = {},
): Move {
  return requeue('wake', keys, place, { ...changes, ...endOfWait(place.job, nowMs) }, nowMs);
}

/** Ends the wait for the earlier job with the same deduplication key. */
export function wakeSuccessor(keys: Keys, place: Located, nowMs: number): Move {
  return requeue('wakeSuccessor', keys, place, { dueMs: dueBy(place.job, nowMs) }, nowMs);
}

/** Gives a worker the first jobs of a span of ready keys. */
export function take(
  keys: Keys,
  span: Span & { readonly prefix: string },
  worker: string,
  limit: number,
): Step {
  check('take', stateOf(keys, span.prefix), 'running');
  return { move: span, to: keys.takenBy(worker), limit };
}

/** Returns a job that has not begun. */
export function giveBack(keys: Keys, key: string): Step {
  return moveKey('giveBack', keys, key, keys.ready);
}

/** The same for as many jobs of a worker as one command moves. */
export function giveBackAll(keys: Keys, worker: string): Step {
  return {
    move: { prefix: keys.takenBy(worker) },
    to: keys.ready,
    limit: MOVED_JOBS_MAX,
  };
}

/** Returns a job whose value has changed, for example by `afterRun`. */
export const putBack = requeuing('putBack');

/** Records that a worker runs no other job beside this one. */
export function isolate(
  keys: Keys,
  taken: Located,
  worker: string,
): { move: Move; job: StoredJob } {
  const job = changed(TRANSITIONS.isolate, taken.job, { aloneIn: worker });
  const steps = [{ put: taken.entry.key, value: encode(job) }];
  return { move: fenced('isolate', keys, taken, 'running', steps), job };
}

/** Puts a job that was delayed into a lane of its group. */
export function enterLane(
  keys: Keys,
  { entry, job: old }: Located,
  lane: string,
  nowMs: number,
): Move {
  const job = changed(TRANSITIONS.enterLane, old, { ...endOfWait(old, nowMs), group: lane });
  return reenter('enterLane', keys, { entry, job }, orderOf(entry.key));
}

/** Delays a job that must not begin yet. That counts neither a run nor an attempt. */
export function defer(keys: Keys, place: Located, changes: Changes<'defer'>, nowMs: number): Move {
  const deferrals = (place.job.deferrals ?? 0) + 1;
  return requeue('defer', keys, place, { ...changes, deferrals }, nowMs);
}

/** Ends a run for a sleep, a wait, a step's pause or `retryAfter`. */
export const suspend = requeuing('suspend');

/** Ends a run that has failed, and that will be repeated. */
export const backOff = requeuing('backOff');

/** The caller adds the fence, and lets the group advance: both depend on the handler's `tx`. */
export function complete(
  keys: Keys,
  { entry, job }: Located,
  status: string,
  keepMs: number,
): Step[] {
  check('complete', stateOf(keys, entry.key), 'done');
  return [{ delete: entry.key }, { put: keys.id(job.id), value: status, ttlMs: keepMs }];
}

/** Ends a job's last attempt. Its group goes on. */
export function fail(
  keys: Keys,
  taken: Located,
  changes: Changes<'fail'> & Pick<StoredFailure, 'error'>,
  nowMs: number,
): Move {
  const { failedSteps, cleanUp, ...first } = changes;
  const last = {
    error: changes.error,
    order: orderOf(taken.entry.key),
    failedMs: nowMs,
    failedSteps,
    cleanUp,
  };
  const failure = { ...changed(TRANSITIONS.fail, taken.job, first), ...last };
  return fenced('fail', keys, taken, 'failed', [
    { delete: taken.entry.key },
    { put: keys.id(failure.id), value: failedStatus(failure) },
    { put: keys.failed + failure.id, value: encode(failure) },
    ...(failure.group === null ? [] : [advance(keys, failure.group, null)]),
  ]);
}

export const reschedule = requeuing('reschedule');

/** Gives a failed job new attempts, and its old place. */
export function retry(
  keys: Keys,
  entry: Located['entry'],
  failure: StoredFailure,
  nowMs: number,
): Move {
  const job = changed(TRANSITIONS.retry, failure, {
    dueMs: nowMs,
    attempts: 0,
    runs: runsOf(failure),
  });
  return reenter('retry', keys, { entry, job }, failure.order);
}

/** Deleting the job's key breaks the fence of its worker. Its group goes on. */
export function cancel(
  keys: Keys,
  place: Located,
  { history, keepMs }: { history: StoredHistory | undefined; keepMs: number },
): Move {
  const { key } = place.entry;
  const { id, group } = place.job;
  const value = encode({ cancelledFrom: key.slice(keys.root.length), history });
  const holdsGroup = group !== null && stateOf(keys, key) !== 'waiting';
  return fenced('cancel', keys, place, 'cancelled', [
    ...forget(keys, id),
    { put: keys.cancelled + id, value, ttlMs: keepMs },
    { delete: key },
    ...(holdsGroup ? [advance(keys, group, { stem: placeOf(key), inGroup: null })] : []),
  ]);
}

/** The same for a job whose key somebody has deleted. `status` is its key `id/ID`. */
export function cancelLost(keys: Keys, id: string, status: Located['entry']): Move {
  const value = encode({ cancelledFrom: null });
  const mark = { put: keys.cancelled + id, value, ttlMs: QUEUE_LIMITS.keepMs };
  return { compares: [fenceOf({ entry: status })], success: [...forget(keys, id), mark] };
}

/** Deletes the key of a job that has ended. */
export function remove(keys: Keys, entry: Located['entry']): Move {
  return fenced('remove', keys, { entry }, 'none', [{ delete: entry.key }]);
}

/** Moves a job of a broken group into its line, or out of it. */
export function reorder(keys: Keys, key: string, folder: string): Step {
  return moveKey('reorder', keys, key, folder);
}

/** The key of a deleted job that `undo` brings back, and its value if that must change. */
export function restore(
  keys: Keys,
  lost: { readonly key: string; readonly order: string },
  job: StoredJob,
): { key: string; value: string | null } {
  const state = stateOf(keys, lost.key);
  // The notice of an event may be lost too, so a waiting job looks for its events again.
  const value = job.waitsFor === undefined ? null : encode(changed(TRANSITIONS.restore, job, {}));
  if (state === 'failed') return { key: lost.key, value };
  const place = placeFor(lost.order, job);
  if (job.group !== null) return { key: keys.line(job.group) + place, value };
  return { key: state === 'delayed' && value === null ? lost.key : keys.ready + place, value };
}

/** The job after calls of its handler. Its next move stores that. */
export function afterRun(
  job: StoredJob,
  changes: Values<typeof END_OF_RUN>,
  nowMs: number,
): StoredJob {
  const cleared = job.error === lastFailureOf(job) ? changes : { ...changes, error: undefined };
  return changed(END_OF_RUN, { ...job, dueMs: dueBy(job, nowMs) }, cleared);
}

/** The function of a row that only stores the changes and `requeue`s the job. */
function requeuing<Name extends TransitionName>(name: Name) {
  return (keys: Keys, place: Located, changes: Changes<Name>, nowMs: number): Move =>
    requeue(name, keys, place, changes, nowMs);
}

function endOfWait(job: StoredJob, nowMs: number): Pick<StoredJob, 'dueMs' | 'error'> {
  return { dueMs: dueBy(job, nowMs), error: lastFailureOf(job) };
}

function dueBy({ dueMs }: StoredJob, nowMs: number): number | undefined {
  return dueMs === undefined ? undefined : Math.min(dueMs, nowMs);
}

/**
 * Stores a job as delayed, or as ready if it is due. Its group stays busy, but no lane. A job
 * without a lane is never made ready, because a tenant's backlog would stand before other jobs.
 */
function requeue<Name extends TransitionName>(
  name: Name,
  keys: Keys,
  { entry, job: old }: Located,
  changes: Changes<Name>,
  nowMs: number,
): Move {
  const given = changed(TRANSITIONS[name], old, changes);
  const { group, dueMs = 0 } = given;
  const order = orderOf(entry.key);
  const isDelayed = dueMs > nowMs;
  if (!isDelayed && lacksLane(given)) {
    const job = { ...given, dueMs: nowMs };
    return rewrite(name, keys, { entry, job }, keys.dueAt(nowMs) + order);
  }
  if (!isDelayed)
    return rewrite(name, keys, { entry, job: given }, keys.ready + placeFor(order, given));
  const job = withoutLane(given);
  const move = rewrite(name, keys, { entry, job }, keys.dueAt(dueMs) + order);
  if (group === null || job.group !== null) return move;
  return along(move, [advance(keys, group, { stem: placeOf(entry.key), inGroup: null })]);
}

/** Stores a changed job under the key `to`, with its status. */
function rewrite(
  name: TransitionName,
  keys: Keys,
  { entry, job }: Located,
  to: string,
  value = encode(job),
): Move {
  const order = orderOf(entry.key);
  assert(orderOf(to) === order, 'a job keeps its order, which names its steps', { name, to });
  return fenced(name, keys, { entry }, stateOf(keys, to), [
    ...(to === entry.key ? [] : [{ delete: entry.key }]),
    { put: to, value },
    { put: keys.id(job.id), value: pendingStatus(job, order) },
  ]);
}

/** Makes a changed job ready, or lets it wait if its group is busy. */
function reenter(name: TransitionName, keys: Keys, { entry, job }: Located, order: string): Move {
  return fenced(name, keys, { entry }, job.group === null ? 'ready' : 'waiting', [
    { delete: entry.key },
    { put: keys.id(job.id), value: pendingStatus(job, order) },
    enter(keys, job.group, [{ order: placeFor(order, job), value: encode(job) }]),
  ]);
}

function fenced(
  name: TransitionName,
  keys: Keys,
  place: Pick<Located, 'entry'>,
  to: State,
  success: readonly Step[],
): Move {
  check(name, stateOf(keys, place.entry.key), to);
  assert(TRANSITIONS[name].fence === 'revision', 'the table has another fence', { name });
  return { compares: [fenceOf(place)], success };
}

function moveKey(
  name: TransitionName,
  keys: Keys,
  key: string,
  folder: string,
  place = placeOf(key),
): Step {
  check(name, stateOf(keys, key), stateOf(keys, folder));
  assert(TRANSITIONS[name].fence === 'key', 'the table has another fence', { name });
  return { move: key, to: folder + place };
}

function check(name: TransitionName, from: State, to: State): void {
  const row: Transition = TRANSITIONS[name];
  assert(row.from.includes(from) && row.to.includes(to), 'the table lacks a move', {
    name,
    from,
    to,
  });
}

function changed<Row extends Fields>(row: Row, job: StoredJob, changes: Values<Row>): StoredJob {
  const sets: readonly string[] = row.sets;
  for (const field of Object.keys(changes))
    assert(sets.includes(field), 'the table does not let this move set a field', { field });
  const cleared = Object.fromEntries(row.clears.map((field) => [field, undefined]));
  return { ...job, ...cleared, ...changes };
}
