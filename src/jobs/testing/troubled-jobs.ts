import { vi } from 'vitest';
import { MOVES } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import { type JobHandler, type Queue, queue } from '../../recipes/index.ts';
import { encode, Keys, type Located, locate, workerNameOf } from '../format/index.ts';
import { writeSchedule } from '../producer/schedules.ts';
import { movesOn, resultsOf } from '../records/writes.ts';

/** Takes the first ready job for a new worker that does nothing. */
export async function takeFirstJob(clerk: Clerk, name: string): Promise<Located> {
  const keys = new Keys(name);
  const { id: lease } = await clerk.leases.grant({ ttlMs: 3_600_000 });
  const take = { ...MOVES.take, lease, slots: 1 };
  const [record] = resultsOf(await clerk.txn({ success: [movesOn(keys, [take])] }))[0]?.jobs ?? [];
  if (record === undefined) throw new Error('no job is ready');
  return locate(keys, record);
}

/** A worker took the first ready job `ageMs` ago, and hangs in attempt 2 of the step `upload`. */
export async function hangFirstJob(clerk: Clerk, name: string, ageMs: number): Promise<Located> {
  const taken = await takeFirstJob(clerk, name);
  const { keys, job, record, revision } = taken;
  const [worker, sinceMs] = [workerNameOf(record.lease), Date.now() - ageMs];
  const runs = [
    { id: job.id, revision, sinceMs, steps: [{ name: 'upload', attempt: 2, sinceMs }] },
  ];
  await clerk.put(keys.workers + worker, encode({ holder: 'web-1:4711' }));
  await clerk.put(keys.longRuns + worker, encode({ runs }));
  return taken;
}

/** Runs a worker until the queue has these counts. Each job and step has one attempt. */
export async function workUntil(
  jobs: Queue,
  handler: JobHandler,
  counts: Partial<Awaited<ReturnType<Queue['counts']>>>,
): Promise<void> {
  const stop = new AbortController();
  const options = { concurrency: 50, attempts: 1, leaseTtlMs: 60_000, onError() {} };
  const working = jobs.work(handler, { ...options, signal: stop.signal });
  const isThere = async (): Promise<boolean> => {
    const now = new Map(Object.entries(await jobs.counts()));
    return Object.entries(counts).every(([state, count]) => now.get(state) === count);
  };
  try {
    await vi.waitUntil(isThere, { timeout: 60_000 });
  } finally {
    stop.abort();
    await working;
  }
}

/** Its step `ship` fails with the job's data as status. It tells support if that is 503. */
export const shipOrder: JobHandler = async ({ id, data: status }, { step }) => {
  try {
    await step('ship', () => {
      const response = { data: { reason: 'depot <b>closed</b>' } };
      throw Object.assign(new Error(`parcel ${id} got status ${status}`), { response });
    });
  } catch (error) {
    if (status === 503) await step('tell-support', () => 'told');
    throw error;
  }
};

/** Stores an hourly schedule that was due `ageMs` ago. */
export async function missSchedule(
  clerk: Clerk,
  name: string,
  id: string,
  ageMs: number,
): Promise<void> {
  const stored = { nextMs: Date.now() - ageMs, everyMs: 3_600_000, options: {} };
  await clerk.atomically((tx) =>
    writeSchedule(tx, new Keys(name), { id, wasDueMs: undefined }, stored),
  );
}

/** Lets the debounced jobs with the data 1, 2 and 3 fail, one after the other. */
export async function failEdits(jobs: Queue): Promise<void> {
  for (const edit of [1, 2, 3]) {
    await jobs.add(edit, { deduplication: { id: 'doc', replace: true } });
    await workUntil(jobs, () => Promise.reject(new Error('down')), { failed: edit });
  }
}

/** Fails the job `a`, and completes the job that this adds to its `failureQueue`. */
export async function failWithAlert(jobs: Queue, alerts: Queue): Promise<void> {
  const stopping = new AbortController();
  const options = { failureQueue: alerts, attempts: 1, onError() {}, signal: stopping.signal };
  await jobs.add(null, { id: 'a' });
  await jobs.work(() => Promise.reject(new Error('down')), {
    ...options,
    onFailed: () => stopping.abort(),
  });
  await workUntil(alerts, () => {}, { ready: 0, running: 0 });
}

/** Leaves the job `album` of `imports` waiting for children in `photos`. A quarter is done. */
export async function beginImport(clerk: Clerk, length: number): Promise<void> {
  const imports = queue(clerk, 'imports');
  await imports.add(null, { id: 'album' });
  const optionsOf = (at: number) => ({ queue: 'photos', delayMs: at % 4 === 0 ? 0 : 3_600_000 });
  const parent: JobHandler = (_job, { child }) =>
    Promise.all(Array.from({ length }, (_, at) => child(`photo-${at}`, at, optionsOf(at))));
  await workUntil(imports, parent, { delayed: 1 });
  await workUntil(queue(clerk, 'photos'), () => {}, { ready: 0, running: 0 });
  await workUntil(imports, parent, { delayed: 1 });
}

/** Stores a ready job as 0.9.0 did. No queue of that namespace may have had a move. */
export async function addOldJob(clerk: Clerk, name: string): Promise<void> {
  const job = { v: 1, id: 'a', group: null, attempts: 0, addedMs: 1, keepMs: 2_000 };
  await clerk.put(`${new Keys(name).root}ready/0000000000000001`, JSON.stringify(job));
}
