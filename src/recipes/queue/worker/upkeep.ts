import { setTimeout as sleep } from 'node:timers/promises';
import { onAbort } from '../../../io/index.ts';
import { jobOf } from '../../format/index.ts';
import { lostError, withoutTimeout } from '../../holding.ts';
import { RECIPE_LIMITS } from '../../limits.ts';
import { leavesKey, untilChange } from '../changes.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { makeReady, type WorkerContext } from './context.ts';
import { recordDeath } from './failed-runs.ts';

/* Every worker does both tasks until its worker ends. Repeating a task changes nothing. */

/** Makes delayed jobs ready when they are due. */
export async function promoteDueJobs(context: WorkerContext): Promise<never> {
  const { clerk, keys, signal } = context;
  const options = { ...withoutTimeout(signal), keysOnly: true };
  for (;;) {
    const due = { prefix: keys.later, to: keys.dueAt(Date.now() + 1) };
    const limit = QUEUE_LIMITS.movedJobsMax;
    const { entries, revision } = await clerk.range(due, { ...options, limit });
    if (entries.length > 0) {
      await makeReady(context, entries);
      continue;
    }
    let first: string | null = null;
    for await (const { key } of clerk.scan({ prefix: keys.later }, { ...options, limit: 1 })) {
      first = key;
    }
    await untilDue(context, first, revision);
  }
}

/** Waits until the first delayed job is due, or an earlier one arrives. */
async function untilDue(
  context: WorkerContext,
  first: string | null,
  after: number,
): Promise<void> {
  const { clerk, keys } = context;
  context.signal.throwIfAborted();
  const dueMs = first === null ? null : keys.dueMsOf(first);
  const ended = new AbortController();
  const { signal } = ended;
  const forget = onAbort(context.signal, () => ended.abort(context.signal.reason));
  const span = { prefix: keys.later, ...(first !== null && { to: first }) };
  const waits = [untilChange(clerk, { span, after, signal }, leavesKey)];
  if (dueMs !== null) waits.push(untilWallTime(dueMs, signal));
  try {
    await Promise.race(waits);
  } finally {
    forget();
    ended.abort();
  }
}

/** @throws AbortError */
export async function untilWallTime(wallMs: number, signal: AbortSignal): Promise<void> {
  for (let restMs = wallMs - Date.now(); restMs > 0; restMs = wallMs - Date.now()) {
    await sleep(Math.min(restMs, RECIPE_LIMITS.clockCheckMs), null, { signal });
  }
}

/** Ends the runs of workers whose keys are gone. @throws KvError if its own key is gone. */
export async function recoverJobs(context: WorkerContext): Promise<never> {
  const { clerk, keys, signal } = context;
  const options = { ...withoutTimeout(signal), keysOnly: true };
  for (;;) {
    const { entries, revision } = await clerk.range({ prefix: keys.workers }, options);
    const alive = new Set(entries.map(({ key }) => key.slice(keys.workers.length)));
    if (!alive.has(context.worker)) throw lostError(keys.what);
    for (let from = keys.taken; ; ) {
      const worker = await firstWorker(context, from);
      if (worker === null) break;
      // A worker that is not in the list may have registered since.
      if (
        !alive.has(worker) &&
        (await clerk.get(keys.workers + worker, withoutTimeout(signal))) === null
      ) {
        await recoverFrom(context, worker);
      }
      from = `${keys.taken}${worker}0`;
    }
    await untilChange(
      clerk,
      { span: { prefix: keys.workers }, after: revision, signal },
      (events) => events.some(({ type }) => type === 'delete'),
    );
  }
}

/** The worker of the first taken job from this key on. */
async function firstWorker(
  { clerk, keys, signal }: WorkerContext,
  from: string,
): Promise<string | null> {
  const options = { ...withoutTimeout(signal), keysOnly: true, limit: 1 };
  for await (const { key } of clerk.scan({ prefix: keys.taken, from }, options)) {
    return key.slice(keys.taken.length).replace(/\/.*/s, '');
  }
  return null;
}

async function recoverFrom(context: WorkerContext, worker: string): Promise<void> {
  const { clerk, keys, signal } = context;
  for await (const entry of clerk.scan({ prefix: keys.takenBy(worker) }, withoutTimeout(signal))) {
    await recordDeath(context, { entry, job: jobOf(keys, entry) }, worker);
  }
}
