import type { Condition } from '../../client/index.ts';
import { backoffMs, type Clock, sleep } from '../../io/index.ts';
import {
  type Keys,
  type Located,
  pointedIdOf,
  priorityOf,
  runsOf,
  type StoredJob,
} from '../format/index.ts';
import { LOOK_PAUSE } from '../records/changes.ts';
import { givenGroup, lacksLane, orderedGroupOf, withoutLane } from '../records/lanes.ts';
import { type Access, findJob, stateOf } from '../records/lookup.ts';
import { keptFields, keptOf, wasGiven } from '../records/settings.ts';
import { RACE_TRIES_MAX } from '../records/writes.ts';
import { type Move, overrideOf, replace } from '../transitions/moves.ts';
import { DEFERRAL_PAUSE } from '../transitions/wait-reason.ts';
import type { NewJob } from './tx-adds.ts';

/*
 * `control/unique/KEY` names the last job that was added with a key. Only that job's status says
 * whether the key is taken. So the key may outlast its job.
 */

/** The option `deduplication` of `add`. */
export interface Deduplication {
  /** No job is added while another one with this id waits or runs. */
  readonly id: string;
  /**
   * The last data win. A job that has not begun gets the new data, name, delay and retry options,
   * and each other option that you give. Another group is refused. A job that has begun gets one
   * successor. It excludes the `id` of `add`, and a transaction can replace a key once. Default:
   * false.
   */
  readonly replace?: boolean;
  /**
   * With `replace`, the longest delay after the job's first `add`, even under constant edits. Give
   * it with each edit. Default: no limit.
   */
  readonly delayMsMax?: number;
}

/** The effect of an `add`. It holds if the condition does at the commit. */
export type Plan =
  | { readonly type: 'keep'; readonly id: string; readonly condition: Condition }
  | { readonly type: 'replace'; readonly id: string; readonly move: Move }
  | {
      readonly type: 'add';
      readonly condition: Condition;
      /** The job that must end first. */
      readonly after: string | undefined;
    };

interface Request {
  /** Gives the access for the next request. */
  readonly access: () => Access;
  /** The queue's keys in the namespace of the transaction. */
  readonly txKeys: Keys;
  readonly clock: Clock;
}

export async function planAdd(
  request: Request,
  fresh: NewJob,
  given: Deduplication,
  looks = 0,
): Promise<Plan> {
  const { access, txKeys, clock } = request;
  const { keys } = access();
  const { id: key } = given;
  const pointer = await access().get(keys.unique + key);
  const found = pointer && (await findJob(access(), pointedIdOf(keys, pointer)));
  const place = found?.status.state === 'pending' ? found.place : null;
  const condition = { key: txKeys.unique + key, modRevision: pointer?.modRevision ?? 0 };
  // A job with a given id may have got the id of the one that the key names.
  if (place?.job.deduplication !== key) return { type: 'add', condition, after: undefined };
  const { entry, job } = place;
  if (given.replace !== true) return { type: 'keep', id: job.id, condition };
  const isTaken = stateOf(keys, entry.key) === 'running';
  // A worker that finds the predecessor pending puts this job back in a moment.
  if (isTaken && job.after !== undefined && looks < RACE_TRIES_MAX) {
    await sleep(clock, backoffMs(looks, LOOK_PAUSE));
    return await planAdd(request, fresh, given, looks + 1);
  }
  if (isTaken || runsOf(job) > 0) return { type: 'add', condition, after: job.id };
  checkGroup(keys, job, fresh);
  const own = {
    key: txKeys.root + entry.key.slice(keys.root.length),
    modRevision: entry.modRevision,
  };
  return {
    type: 'replace',
    id: job.id,
    move: replacing(txKeys, { entry: own, job }, fresh, given),
  };
}

/** A replaced job stays in its group. @throws KvError INVALID_ARGUMENT if the edit cannot. */
function checkGroup(keys: Keys, old: StoredJob, { job, rank }: NewJob): void {
  const group = givenGroup(job);
  const isOther =
    group === null
      ? orderedGroupOf(old) !== null && (job.dueMs !== undefined || rank !== '')
      : group !== givenGroup(old) || orderedGroupOf(job) !== orderedGroupOf(old);
  if (!isOther) return;
  const said = `deduplication.replace cannot change the group of job ${JSON.stringify(old.id)}`;
  const advice = 'give each add of that key the same group, or cancel that job first';
  throw keys.invalid(`add: ${said}, or whether it keeps that group's order; ${advice}`);
}

/** A successor begins as delayed, so that edits can replace it. Its predecessor wakes it. */
export function successorOf(job: StoredJob, after: string | undefined): StoredJob {
  const isOrdered = job.group !== null && job.limit === undefined;
  if (after === undefined || isOrdered || job.dueMs !== undefined) return { ...job, after };
  const dueMs = Date.now() + DEFERRAL_PAUSE.firstMs;
  return { ...withoutLane(job), after, dueMs, deferrals: 1 };
}

function replacing(
  keys: Keys,
  { entry, job: old }: Located,
  fresh: NewJob,
  { delayMsMax }: Deduplication,
): Move {
  const { name, policy, trace } = fresh.job;
  const isGrouped = old.group !== null;
  const isDeferred = old.after !== undefined && stateOf(keys, entry.key) === 'delayed';
  const nowMs = Date.now();
  const latestMs = old.addedMs + (delayMsMax ?? Number.POSITIVE_INFINITY);
  let wantedMs = fresh.job.dueMs;
  if (wantedMs !== undefined && wantedMs > latestMs)
    wantedMs = latestMs > nowMs ? latestMs : undefined;
  // A successor that became ready would be taken, and the next edit could not replace it.
  const kept =
    isDeferred && wantedMs === undefined ? old : { dueMs: wantedMs, deferrals: undefined };
  let dueMs = isGrouped && old.limit === undefined ? undefined : kept.dueMs;
  // The keeper gives a lane to a job that is due.
  if (lacksLane(old)) dueMs ??= nowMs;
  const isReplaced = (isGrouped && dueMs !== undefined) || undefined;
  const changes = { name, policy, trace, dueMs, isReplaced, deferrals: kept.deferrals };
  const options = { ...changes, ...optionsOf({ entry, job: old }, fresh) };
  return replace(keys, { entry, job: old }, options, fresh.json);
}

/** The job keeps those of these options that the edit does not give. */
function optionsOf({ entry, job: old }: Located, { job, rank, kept }: NewJob) {
  const was = keptOf(old);
  const { keepMs = was.keepMs, keepHistory = was.keepHistory } = kept;
  return {
    ...keptFields({ keepMs, keepHistory }, wasGiven(old, 'id')),
    priority: rank === '' ? old.priority : overrideOf(entry.key, priorityOf(rank)),
    limit: job.limit ?? old.limit,
  };
}
