import { expect, onTestFinished, test, vi } from 'vitest';
import type { Clerk } from '../../client/index.ts';
import { queuePartOf } from '../../client/internal.ts';
import { queue } from '../../recipes/index.ts';
import { sharedMember } from '../../recipes/testing/races.ts';
import { bodyOf, encode, failedStatus, Keys } from '../format/index.ts';
import { Access, NAMES_IN_MEMORY_MAX } from '../records/access.ts';
import { tellParent } from '../records/parents.ts';
import { ending, fenced } from '../records/writes.ts';
import { failJobs } from '../testing/failed-jobs.ts';
import { takeFirstJob, workUntil } from '../testing/troubled-jobs.ts';
import { groupFailures } from './failures.ts';
import { listJobs } from './listing.ts';

/* An operator's call spares the jobs that have moved on since its reads. */

const newClerk = sharedMember();
const EDIT = { priority: 1, deduplication: { id: 'doc', replace: true } };
const parent = { queue: 'q', id: 'gone', order: '1', name: 'child' };

type QueueScene = Awaited<ReturnType<typeof queueScene>>;

/** A queue with the ready job `a`. */
async function queueScene(clerk: Clerk) {
  const jobs = queue(clerk, 'q', { keepHistory: true });
  await jobs.add('first', { id: 'a' });
  return { clerk, jobs, keys: new Keys('q'), take: () => takeFirstJob(clerk, 'q') };
}

async function fail({ clerk, take }: QueueScene, fields = {}): Promise<void> {
  const taken = await take();
  const job = { ...taken.job, attempts: 1, error: 'down', failedMs: 1, cleanUp: null, ...fields };
  const texts = { body: bodyOf(job), status: failedStatus(job) };
  await clerk.txn(fenced(taken, ending(taken, { state: 'failed', ...texts })));
}

/** Runs `rival` once, after the reads of a call and just before its first write. */
function beforeTxn(clerk: Clerk, rival: () => Promise<unknown>): void {
  const txn = clerk.txn.bind(clerk);
  const spy = vi.spyOn(clerk, 'txn').mockImplementation(async (request, options) => {
    const [first = { txn: {} }] = request.success ?? [];
    if (queuePartOf(first)?.type !== 'readJobs') {
      spy.mockRestore();
      await rival();
    }
    return await txn(request, options);
  });
  onTestFinished(() => spy.mockRestore());
}

test('a clear spares a job that a worker has just taken', async () => {
  const { clerk, jobs, take } = await queueScene(newClerk());
  beforeTxn(clerk, take);
  expect([await jobs.clear(['ready']), await clerk.get('queue/q/cancelled/a')]).toEqual([0, null]);
});

test('a clear spares a job that was added after its start', async () => {
  const { clerk, jobs } = await queueScene(newClerk());
  const spy = vi.spyOn(clerk, 'txn').mockImplementation((...given) => {
    spy.mockRestore();
    return clerk.txn(...given).finally(() => jobs.add('late'));
  });
  expect(await jobs.clear(['ready'])).toBe(1);
});

test.each<[string, (scene: QueueScene) => Promise<unknown>]>([
  ['clear', ({ jobs }) => jobs.clear(['failed'])],
  ['discard', ({ jobs }) => jobs.discard('a')],
])('a %s spares a failed job that has just been retried', async (_, call) => {
  const scene = await queueScene(newClerk());
  await fail(scene);
  beforeTxn(scene.clerk, () => scene.jobs.retry('a'));
  expect(await call(scene)).toBeFalsy();
  expect(await scene.jobs.status('a')).toMatchObject({ state: 'pending' });
});

test('a clear removes a delayed job together with its successor', async () => {
  const { jobs } = await queueScene(newClerk());
  await jobs.cancel('a');
  const edit = { deduplication: EDIT.deduplication };
  await jobs.add(1, edit);
  await workUntil(jobs, (_, { sleep }) => sleep('rest', 3_600_000), { delayed: 1, running: 0 });
  const { id } = await jobs.add(2, edit);
  expect([await jobs.clear('delayed', { begun: true }), await jobs.status(id)]).toEqual([2, null]);
});

test('a clear removes the jobs of a line that the end of its first job would let in', async () => {
  const { jobs } = await queueScene(newClerk());
  const wide = { groupConcurrency: 5 };
  for (const limit of [wide, {}, wide]) await jobs.add(1, { group: 'g', ...limit });
  expect([await jobs.clear('waiting'), (await jobs.counts()).ready]).toEqual([2, 2]);
});

test.each<[string, (scene: QueueScene) => Promise<unknown>]>([
  ['clear', ({ jobs }) => jobs.clear(['delayed'], { begun: true })],
  ['reschedule', ({ jobs }) => jobs.reschedule('a', 0)],
])('a %s moves an idle parent, unless it has just begun to work again', async (_, call) => {
  for (const wakes of [false, true]) {
    const scene = await queueScene(newClerk());
    const { clerk, keys, jobs, take } = scene;
    const mark = keys.idleMarkOf('a', (await take()).revision);
    await clerk.put(mark, encode({ suspendedMs: 1, dueMs: 2 }));
    if (wakes) beforeTxn(clerk, () => clerk.delete(mark));
    await call(scene);
    expect(Object(await jobs.status('a')).isRunning === true).toBe(wakes);
  }
});

test('a retry refuses a job whose key a newer job has, or has just taken', async () => {
  const scene = await queueScene(newClerk());
  const { clerk, jobs } = scene;
  const { id } = await jobs.add(1, EDIT);
  await fail(scene);
  beforeTxn(clerk, () => jobs.add(2, EDIT));
  expect(await jobs.retry(id)).toBe(false);
  await expect(jobs.retry(id)).rejects.toThrow('was followed by a newer job');
});

test('a retry needs force for a child whose parent may have acted on its failure', async () => {
  const scene = await queueScene(newClerk());
  await fail(scene, { parent });
  await expect(scene.jobs.retry('a')).rejects.toThrow('is a child of job "gone"');
  expect(await scene.jobs.retry('a', { force: true })).toBe(true);
});

test('a retry needs force for a job that ran a step after a failed one', async () => {
  const { jobs } = await queueScene(newClerk());
  const stop = new AbortController();
  const working = jobs.work(
    (_, { step }) =>
      step('ship', () => Promise.reject(new Error('down')), { attempts: 1 }).catch((error) =>
        step('refund', () => 1).then(() => Promise.reject(error)),
      ),
    { signal: stop.signal, attempts: 1, onError() {} },
  );
  await expect(jobs.result('a')).rejects.toThrow('down');
  stop.abort();
  await working;
  await expect(jobs.retry('a')).rejects.toThrow('ran more steps after step "ship"');
  expect(await jobs.retry('a', { force: true })).toBe(true);
});

test("a child's end leaves no keys for a parent that is gone", async () => {
  const { clerk, keys, take } = await queueScene(newClerk());
  const { job } = await take();
  await clerk.txn({ success: tellParent(keys, { ...job, parent }, { json: '1' }) });
  expect((await clerk.range({ prefix: keys.checkpoints })).count).toBe(0);
});

test('a report of errors is bounded in jobs and in groups', async () => {
  const { clerk, jobs, keys } = await queueScene(newClerk());
  const limit = NAMES_IN_MEMORY_MAX + 1;
  const errorOf = (at: number) => at.toString(2).replaceAll('0', 'o').replaceAll('1', 'i');
  await Promise.all(Array.from({ length: limit }, (_, at) => jobs.add(errorOf(at))));
  await workUntil(jobs, ({ data }) => Promise.reject(new Error(`${data}`)), { failed: limit + 1 });
  const report = await groupFailures(new Access(clerk, keys), { limit });
  expect([report.examined, report.groups.length]).toEqual([limit, limit - 1]);
});

test('a report of errors reads more characters with a higher limit', async () => {
  const { clerk, jobs, keys } = await queueScene(newClerk());
  await jobs.cancel('a');
  await Promise.all(Array.from({ length: 10 }, () => jobs.add('x'.repeat(200_000))));
  await workUntil(jobs, () => Promise.reject(new Error('down')), { failed: 10 });
  const report = (limit: number) => groupFailures(new Access(clerk, keys), { limit });
  expect(await report(100)).toMatchObject({ examined: 9, isWhole: false });
  expect(await report(1_000)).toMatchObject({ examined: 10, isWhole: true });
});

test('a page of failed jobs goes on after any id', async () => {
  const [clerk, ids] = [newClerk(), ['a', 'a b', 'a/b', 'ab', 'b']];
  const jobs = queue(clerk, 'q');
  await failJobs(jobs, ids, 'down');
  const idsAfter = async (after: string) => (await jobs.failed({ after })).map(({ id }) => id);
  for (const [at, id] of ids.entries()) expect(await idsAfter(id)).toEqual(ids.slice(at + 1));
  expect(await idsAfter('aa')).toEqual(['ab', 'b']);
  const page = await listJobs(new Access(clerk, new Keys('q')), 'failed', { after: 'a', limit: 2 });
  expect(page).toMatchObject({ jobs: [{ id: 'a b' }, { id: 'a/b' }], next: 'a/b' });
});
