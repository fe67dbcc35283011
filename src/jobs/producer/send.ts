import { KvError } from '../../api/index.ts';
import type {
  CallOptions,
  Condition,
  Entry,
  Step,
  Transaction,
  ValueAs,
} from '../../client/index.ts';
import { failPreparation } from '../../client/internal.ts';
import { grouped, hasCode } from '../../work/index.ts';
import {
  attemptsOf,
  encode,
  ifReadable,
  jobOf,
  type Keys,
  type Section,
  storedEventOf,
  storedStatusOf,
  storedWaitOf,
  withField,
} from '../format/index.ts';
import { HandlerTx } from '../records/handler-tx.ts';
import { lacksLane } from '../records/lanes.ts';
import { QUEUE_LIMITS, storedJson } from '../records/limits.ts';
import { Access, findJob, type QueueStore, storedOrderOf } from '../records/lookup.ts';
import { noticeOf, RETRIES_MAX, unmark, useReserve } from '../records/writes.ts';
import { along, type Move, wake } from '../transitions/moves.ts';
import { isWokenBy } from '../transitions/wait-reason.ts';

/** A full store accepts an awaited event up to this size. */
const RESERVE_EVENT_BYTES_MAX = 4 * 1024;
/** A sender leaves the move of a larger job to a worker. */
const WOKEN_JOB_CHARACTERS_MAX = 16 * 1024;
/** A sender's rights or a limit may allow the event, but not the move of its job. */
const REFUSALS = ['PERMISSION_DENIED', 'TOO_LARGE', 'NO_SPACE'] as const;

/** Options of `send`. */
export interface SendOptions extends CallOptions {
  /**
   * The event is sent if and when this transaction commits. If the outcome changes before that, the
   * transaction runs again. A handler or a step runs again only if it has read `sent` or `reason`.
   */
  readonly tx?: Transaction<ValueAs>;
}

/** The result of `send`. */
export interface SendOutcome {
  /**
   * True if the event is stored. The job's `waitFor` of that name will return it. A failed job
   * keeps it for its `retry`.
   */
  readonly sent: boolean;
  /**
   * Null if it was sent. `duplicate`: the job has an event or a child of that name. `late`: the
   * timeout of its `waitFor` has passed. `done`: the job is done. `unknown`: the job was cancelled,
   * is past its `keepMs`, or its `add` has not committed.
   */
  readonly reason: 'duplicate' | 'late' | 'done' | 'unknown' | null;
}

interface JobEvent {
  readonly id: string;
  readonly name: string;
  readonly data: unknown;
}

interface Target {
  readonly order: string;
  /** Tells the job from a later one with its id. */
  readonly createRevision: number;
  readonly isAwaited: boolean;
  /** The key of the job while it is delayed. Null if it is not, or if a worker must wake it. */
  readonly delayed: Entry | null;
}

interface Refusal {
  readonly reason: NonNullable<SendOutcome['reason']>;
  /** That of the job's status; 0 if there is none. */
  readonly createRevision: number;
}

/** The events of each transaction, because a command may write a key only once. */
const keysByTx = new WeakMap<object, Set<string>>();

/** See `Queue.send`. */
export async function sendEvent(
  store: QueueStore,
  keys: Keys,
  event: JobEvent,
  calls: CallOptions,
): Promise<SendOutcome> {
  const queue = new Access(store, keys, calls);
  const value = rowOf(keys, event);
  try {
    return await commitEvent(queue, event, value, true);
  } catch (error) {
    if (!REFUSALS.some((code) => hasCode(error, code))) throw error;
    return await commitEvent(queue, event, value, false);
  }
}

/** With `mayWake`, the event's commit also wakes its job. That saves three reads and a commit. */
async function commitEvent(
  queue: Access,
  event: JobEvent,
  value: string,
  mayWake: boolean,
): Promise<SendOutcome> {
  const { store, keys, calls } = queue;
  for (let retries = 0; retries < RETRIES_MAX; retries++) {
    const target = await targetOf(queue, event, mayWake);
    if ('reason' in target) {
      // A repeated event also repairs a notice that was deleted by hand.
      if (target.reason === 'duplicate')
        await store
          .txn({ success: [noticeOf(keys, event), useReserve(keys, event.id)] }, calls)
          .catch(failPreparation);
      return { sent: false, reason: target.reason };
    }
    const request = requestOf(keys, event, target, value);
    if (target.isAwaited && Buffer.byteLength(value) <= RESERVE_EVENT_BYTES_MAX)
      request.success.push(useReserve(keys, event.id));
    if (await queue.commit(request)) return { sent: true, reason: null };
  }
  throw new KvError(
    'CONFLICT',
    `${keys.what}: send: job ${JSON.stringify(event.id)} keeps changing: send again`,
  );
}

/** `into.keys` are the queue's keys in the transaction's namespace. */
export async function sendEventIn(
  into: { readonly tx: Transaction<ValueAs>; readonly keys: Keys },
  queue: Access,
  event: JobEvent,
): Promise<SendOutcome> {
  const { tx } = into;
  const value = rowOf(queue.keys, event);
  const sent = keysByTx.get(tx) ?? new Set<string>();
  const key = into.keys.noticesOf(event.id) + event.name;
  keysByTx.set(tx, sent);
  const target = await targetOf(queue, event, false);
  if ('reason' in target) {
    const { reason, createRevision } = target;
    // A refusal holds until another job gets the id.
    return checked(tx, reason, [
      { key: into.keys.id(event.id), is: 'less', createRevision: createRevision + 1 },
    ]);
  }
  if (sent.has(key)) return { sent: false, reason: 'duplicate' };
  sent.add(key);
  const txn = requestOf(into.keys, event, target, value);
  tx.step({ txn }, { as: 'text' });
  return checked(tx, null, txn.compares);
}

/** As with `added`, a handler that never looks at the outcome need not run again if it changes. */
function checked(
  tx: Transaction<ValueAs>,
  reason: SendOutcome['reason'],
  conditions: readonly Condition[],
): SendOutcome {
  const handler = HandlerTx.of(tx);
  const unchecked = [...conditions];
  const sent = reason === null;
  const look = <T>(field: T): T => {
    if (handler?.isOpen !== false)
      for (const condition of unchecked.splice(0)) tx.require(condition);
    return field;
  };
  if (handler === null) return look({ sent, reason });
  return {
    get sent() {
      return look(sent);
    },
    get reason() {
      return look(reason);
    },
  };
}

function rowOf(keys: Keys, { data = true }: JobEvent): string {
  const json = storedJson(`${keys.what}: send: data`, data);
  return withField(encode({ atMs: Date.now() }), 'value', json);
}

/** The conditions hold while the job is unfinished, wherever it moves. */
function requestOf(
  keys: Keys,
  event: JobEvent,
  { order, createRevision, delayed }: Target,
  value: string,
): { compares: Condition[]; success: Step[] } {
  const status = keys.id(event.id);
  const key = keys.checkpointsOf(event.id, order, 'events') + event.name;
  const notice = noticeOf(keys, event);
  const move = delayed && wakeOf(keys, delayed, event.name);
  // If a worker has moved the job meanwhile, the event is stored all the same.
  const tell = move === null ? notice : { txn: { ...move, failure: [notice] } };
  return {
    compares: [
      { key: status, createRevision },
      { key: status, lease: 0n },
      { key, version: 0 },
    ],
    success: [{ put: key, value }, tell],
  };
}

/** Null if a worker must decide. A job without a lane stays delayed, by the clock of its mover. */
function wakeOf(keys: Keys, entry: Entry, name: string): Move | null {
  if (entry.value.length > WOKEN_JOB_CHARACTERS_MAX) return null;
  const job = ifReadable(() => jobOf(keys, entry));
  if (!job?.waitsFor || lacksLane(job) || !isWokenBy(job, [name])) return null;
  return along(wake(keys, { entry, job }, Date.now()), unmark(keys, job));
}

/** Programs can see that a job stays delayed until its queue has a worker. */
async function wakeableJob(queue: Access, key: string): Promise<Entry | null> {
  const [entry, workers] = await Promise.all([
    queue.get(key),
    queue.count({ prefix: queue.keys.workers }),
  ]);
  return workers > 0 ? entry : null;
}

async function targetOf(
  queue: Access,
  { id, name }: JobEvent,
  readsJob: boolean,
): Promise<Refusal | Target> {
  const { keys } = queue;
  const claim = await queue.get(keys.id(id));
  const createRevision = claim?.createRevision ?? 0;
  const refusal = (reason: Refusal['reason']): Refusal => ({ reason, createRevision });
  if (claim === null) return refusal('unknown');
  let { state, order, dueMs } = storedStatusOf(keys, claim);
  if (state === 'done') return refusal('done');
  if (order === undefined) {
    const entry = (await findJob(queue, id))?.place?.entry;
    if (entry === undefined) return refusal('unknown');
    order = storedOrderOf(keys, entry);
  }
  const prefixOf = (section: Section): string => keys.checkpointsOf(id, order, section);
  const [earlier, wait, attempts, count, delayed] = await Promise.all([
    queue.read(prefixOf('events') + name, storedEventOf),
    queue.read(prefixOf('waits') + name, storedWaitOf),
    queue.read(prefixOf('retries') + name, attemptsOf),
    queue.count({ prefix: prefixOf('events') }),
    readsJob && dueMs !== undefined ? wakeableJob(queue, keys.dueAt(dueMs) + order) : null,
  ]);
  if (attempts?.child !== undefined) return refusal('duplicate');
  if (earlier !== null) return refusal(earlier.isTimeout ? 'late' : 'duplicate');
  if (Number(wait?.dueMs) < Date.now()) return refusal('late');
  const excess = wait === null ? count - QUEUE_LIMITS.checkpointsMax : -1;
  // The events of children do not count. Each child has a row of attempts.
  if (excess < 0 || excess < (await queue.count({ prefix: prefixOf('retries') })))
    return { order, createRevision, isAwaited: wait !== null, delayed };
  const most = grouped(QUEUE_LIMITS.checkpointsMax);
  const said = `job ${JSON.stringify(id)} has reached its limit of ${most} events`;
  throw new KvError('TOO_LARGE', `${keys.what}: send: ${said}: split the job`);
}
