import { KvError } from '../../api/index.ts';
import type { Step, TxnOutcome } from '../../client/index.ts';
import { sleepOrThrow, warnOnce } from '../../io/index.ts';
import { hasCode, warn } from '../../work/index.ts';
import {
  encode,
  ifReadable,
  type Keys,
  type Located,
  pendingStatus,
  type StoredJob,
  storedWorkerOf,
} from '../format/index.ts';
import { orderStem, randomName } from '../producer/producer.ts';
import { KEYS_PER_READ } from '../records/lookup.ts';
import { add, along, type Move } from '../transitions/moves.ts';
import { firstEntries, type WorkerContext, write } from './context.ts';

/*
 * The option `failureQueue`. Each final failure is stored by `recordError`, in one command behind
 * the job's fence. The new job is part of that command, so it exists exactly if the failure does.
 *
 * The option of the worker that sends this command counts. After a crash, that is the worker which
 * recovers the job. So a worker warns of other workers that lack the option.
 */

/** Failures in a row whose data are the failure before. Only a cycle of queues gets so far. */
export const NESTED_FAILURES_MAX = 10;
/** The first look at other workers waits until the keys of replaced processes have expired. */
const LOOK_PAUSE = { firstMs: 30_000, laterMs: 10 * 60_000 };

/** The data of a job in a `failureQueue`. It describes the job that has failed. */
export interface JobFailure<Data = unknown> {
  /** The name of its queue. */
  readonly queue: string;
  readonly id: string;
  /** Absent unless `add` gave one. */
  readonly name?: string;
  readonly data: Data;
  /** The text of its last error, as `status` gives it. */
  readonly error: string;
}

/**
 * Sends the move that fails a job, together with the job for the `failureQueue`. It waits while the
 * store has no room for both. @throws as `write`.
 */
export function writeFailure(
  context: WorkerContext,
  move: Move,
  taken: Located,
  error: string,
): Promise<TxnOutcome> {
  const { keys, options } = context;
  const { failureQueue } = options;
  if (failureQueue === undefined) return write(context, move);
  const { id, name, data } = taken.job;
  if (nestingOf(data) >= NESTED_FAILURES_MAX) {
    const said = `a failure has passed through a failureQueue ${NESTED_FAILURES_MAX} times`;
    const advice = 'Check that no two queues name each other as failureQueue';
    warn(`${keys.whatJob(id)}: ${said}, and adds no further job`, advice);
    return write(context, move);
  }
  const target = keys.sibling(failureQueue);
  const failure = { queue: keys.name, id, ...(name !== undefined && { name }), data, error };
  const advice = `Check that ${nameOf(target)} has a worker`;
  // The warning goes on with "waits for space".
  const what = `${keys.whatJob(id)} has failed. ${advice}, because the new job there`;
  return write(context, along(move, stepsOf(target, taken, failure)), what).catch(
    async (refusal: unknown) => {
      // The command writes several queues, so only a second one shows which right is missing.
      if (hasCode(refusal, 'PERMISSION_DENIED')) await demandRight(context, target);
      throw refusal;
    },
  );
}

/**
 * Call it before a worker takes a job. `spawn` gets a task that ends with the worker's signal.
 * @throws KvError INVALID_ARGUMENT for the worker's own queue; PERMISSION_DENIED.
 */
export async function checkFailureQueue(
  context: WorkerContext,
  spawn: (task: Promise<unknown>) => void,
): Promise<void> {
  const { keys, options } = context;
  if (options.failureQueue === undefined) return;
  const target = keys.sibling(options.failureQueue);
  if (target.root === keys.root)
    throw keys.invalid('work: failureQueue names this queue itself; give the name of another one');
  await demandRight(context, target);
  spawn(warnOfOtherWorkers(context));
}

/** The new job inherits what a child does. Its id is new, because a retried job can fail again. */
function stepsOf(target: Keys, { entry, job: failed }: Located, data: JobFailure): Step[] {
  const producer = randomName();
  const order = `${orderStem(entry.modRevision, producer)}00000001`;
  const { keepMs, keepHistory } = failed;
  const job: StoredJob = {
    id: `${producer}-1`,
    group: null,
    attempts: 0,
    addedMs: Date.now(),
    keepMs,
    keepHistory,
    data,
  };
  const value = encode(job);
  return [
    { put: target.id(job.id), value: pendingStatus(job, order) },
    add(target, job, [{ order, value }]),
  ];
}

/** Deletes keys that do not exist. That needs the same right as an add, but no room. */
async function demandRight(context: WorkerContext, target: Keys): Promise<void> {
  const unused = randomName();
  try {
    await write(context, {
      success: [{ delete: target.id(unused) }, { delete: target.ready + unused }],
    });
  } catch (cause) {
    if (!hasCode(cause, 'PERMISSION_DENIED')) throw cause;
    const said = `the worker's user may not add jobs to ${nameOf(target)}`;
    const advice = `grant it the right to write the prefix ${JSON.stringify(target.root)}`;
    const text = `${context.keys.what}: work: ${said}; ${advice}`;
    throw new KvError('PERMISSION_DENIED', text, { cause });
  }
}

async function warnOfOtherWorkers(context: WorkerContext): Promise<void> {
  const { clock, keys, signal } = context;
  for (let pauseMs = LOOK_PAUSE.firstMs; ; pauseMs = LOOK_PAUSE.laterMs) {
    await sleepOrThrow(clock, pauseMs, signal);
    const entries = await firstEntries(context, { prefix: keys.workers }, { limit: KEYS_PER_READ });
    const workers = entries.flatMap((entry) => ifReadable(() => storedWorkerOf(keys, entry)) ?? []);
    const other = workers.find(({ failureQueue }) => failureQueue === undefined);
    if (other === undefined) continue;
    const said = `a worker in ${JSON.stringify(other.holder)} has no failureQueue`;
    const advice = 'so the failures that it stores add no job. Give the option to all workers';
    return warnOnce(
      'QUORATE_QUEUE_MISMATCH',
      `${keys.what}: work: ${said}, ${advice} of the queue`,
    );
  }
}

function nestingOf(data: unknown): number {
  let depth = 0;
  for (let inner = data; depth < NESTED_FAILURES_MAX && isFailure(inner); inner = inner.data)
    depth++;
  return depth;
}

function isFailure(data: unknown): data is JobFailure {
  return ['queue', 'id', 'error'].every((field) => typeof Object(data)[field] === 'string');
}

function nameOf(target: Keys): string {
  return `the failureQueue ${JSON.stringify(target.name)}`;
}
