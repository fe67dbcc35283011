import { expect, onTestFinished, test, vi } from 'vitest';
import { rethrow } from '../../lib/index.ts';
import {
  beforeTxn,
  type QueueScene,
  queueScene,
  sharedMember,
} from '../../recipes/testing/races.ts';
import { encode, type Located } from '../format/index.ts';
import { WorkerRoom } from '../room/worker-room.ts';
import type { JobHandler, JobRun, WorkerContext } from '../run/context.ts';
import { Postponement, postpone, returnJob } from '../run/failed-runs.ts';
import { HandlerScheduler } from '../run/handler-scheduler.ts';
import { wakeJobs } from '../run/wake-jobs.ts';
import { type Call, CheckpointStore } from '../steps/checkpoint-store.ts';
import { DeadlockSearches } from '../steps/deadlock-search.ts';
import { Events } from '../steps/events.ts';
import { RaceObservation } from '../steps/promise-wrapper.ts';
import { unknownNamesDueMs } from '../transitions/wait-reason.ts';
import { CompletionBatcher } from './completions.ts';
import { moveDueJobs } from './deferrals.ts';
import { GlobalLimit } from './global-limit.ts';
import { JobFetcher } from './job-fetcher.ts';
import { Progress } from './job-run.ts';
import { findUrgent, yieldToUrgent } from './lane-balancer.ts';
import { runAlone } from './poison-jobs.ts';
import { recordStart } from './prefetch.ts';
import { RateBudget } from './rate.ts';
import { RecentSuspensions } from './recent-suspensions.ts';
import { Run, type RunServices } from './run.ts';
import { StoppingRuns } from './stopping-runs.ts';
import { UnknownNames } from './unknown-names.ts';

/* The conditions of a worker's writes. Nothing tells the worker of a rival's change in time. */

const newClerk = sharedMember();
const HOUR_MS = 3_600_000;

function servicesOf(context: WorkerContext): RunServices {
  const scheduler = new HandlerScheduler(context.clock, HOUR_MS, async () => {});
  onTestFinished(() => scheduler.close());
  const stalls = { count() {}, calls: new Set() } as unknown as RunServices['stalls'];
  const completions = new CompletionBatcher(context);
  return {
    context,
    scheduler,
    completions,
    stalls,
    deadlocks: new DeadlockSearches(context, () => {}),
    observation: new RaceObservation(context),
    suspensions: new RecentSuspensions(context),
    stopping: new StoppingRuns(context),
    lease: 0n,
    room: new WorkerRoom(context),
    slotOf: () => Object({ lend() {}, lendIdle: () => false, notePause() {}, reclaim: () => null }),
    bookStart: async () => true,
    stoppedMs: () => null,
    failWorker: rethrow,
    onFree() {},
  };
}

async function run({ context }: QueueScene, taken: Located, handler: JobHandler): Promise<void> {
  await new Run(servicesOf({ ...context, handler }), taken).execute();
}

const down = (): never => {
  throw new Error('down');
};

type Lose = () => Promise<void>;

test.each<[string, (run: JobRun, lose: Lose, note: (what: string) => void) => Promise<unknown>]>([
  ['its result', (_, lose) => lose()],
  ['its transaction', ({ tx }, lose) => lose().then(() => tx.put('k', ''))],
  [
    'an update',
    ({ tx }, lose) =>
      tx
        .get('k')
        .then(lose)
        .then(() => tx.put('k', '')),
  ],
  ['its error', (_, lose) => lose().then(down)],
  ['its delay', ({ retryAfter }, lose) => lose().then(() => Promise.reject(retryAfter(HOUR_MS)))],
  ['its progress', ({ progress }, lose) => lose().then(() => progress(1))],
  ["a step's value", ({ step }, lose) => step('s', lose)],
  [
    "a step's error",
    ({ step }, lose, note) =>
      step('s', () => lose().then(down), { attempts: 1 }).catch(
        ({ name }) => name === 'StepError' && note('caught'),
      ),
  ],
  [
    'a sleep',
    ({ step, sleep }, lose) =>
      step('s', () => 1)
        .then(lose)
        .then(() => sleep('z', 1)),
  ],
  [
    'a child',
    ({ step, child }, lose) =>
      step('s', () => 1)
        .then(lose)
        .then(() => child('c', 1)),
  ],
  ['a first step', ({ step }, lose, note) => lose().then(() => step('s', () => note('began')))],
])('a run that has lost its job ends without storing %s', async (_, handler) => {
  const scene = await queueScene(newClerk());
  const taken = await scene.take();
  const notes: string[] = [];
  let lostAt = 0;
  const lose = async (): Promise<void> => {
    notes.push('lost');
    await scene.touch(taken.entry.key);
    lostAt = await scene.revision();
  };
  await run(scene, taken, (_job, tools) => handler(tools, lose, (what) => notes.push(what)));
  expect(notes).toEqual(['lost']);
  expect(await scene.revision()).toBe(lostAt);
});

const stage = {
  others: Promise.resolve(),
  draining: new AbortController().signal,
  start: async () => {},
};

test.each<[string, (context: WorkerContext, taken: Located) => Promise<unknown>]>([
  ['puts it back', returnJob],
  ['records its start', recordStart],
  ['runs it alone', (context, taken) => runAlone(context, taken, stage)],
])('only the worker that still has a job %s', async (_, write) => {
  for (const isLost of [false, true]) {
    const scene = await queueScene(newClerk());
    const taken = await scene.take();
    if (isLost) await scene.touch(taken.entry.key);
    const before = await scene.revision();
    await write(scene.context, taken);
    expect((await scene.revision()) - before).toBe(isLost ? 0 : 1);
  }
});

test("the record of a run's start does not replace its progress", async () => {
  const { context, jobs, take } = await queueScene(newClerk());
  const taken = await take();
  await new Progress(context, taken).report(50, false);
  await recordStart(context, taken);
  expect(await jobs.status('a')).toMatchObject({ progress: 50 });
});

test('of two jobs that end together, only the one that is still taken is completed', async () => {
  const { context, jobs, take, touch } = await queueScene(newClerk());
  await jobs.add('second', { id: 'b' });
  const [lost, kept, services] = [await take(), await take(), servicesOf(context)];
  await touch(lost.entry.key);
  const quick = (taken: Located): Located => ({
    ...taken,
    job: { ...taken.job, keepHistory: undefined },
  });
  await Promise.all([lost, kept].map((taken) => new Run(services, quick(taken)).execute()));
  const states = [await jobs.status('a'), await jobs.status('b')];
  expect(states).toMatchObject([{ state: 'pending' }, { state: 'done' }]);
});

test.each([undefined, { jobs: 10, perMs: HOUR_MS }])(
  'a worker takes no job without its own key, or from a paused queue (rate %j)',
  async (rate) => {
    const { clerk, context, jobs, keys } = await queueScene(newClerk());
    const take = (): Promise<unknown> => {
      // Without the stop, a refused worker would wait for a change.
      const draining = new AbortController();
      beforeTxn(clerk, async () => draining.abort());
      const listener = { draining: draining.signal, onJobs() {}, onPaused() {}, onError() {} };
      const own = { ...context, options: rate ? { rate } : {} };
      return new JobFetcher(own, new GlobalLimit(own, Object({ spare: 0 })), listener).take(
        1,
        null,
      );
    };
    expect(await take()).toEqual([]);
    await clerk.put(`${keys.workers}w`, '');
    await jobs.pause();
    expect(await take()).toEqual([]);
    await jobs.resume();
    expect(await take()).toHaveLength(1);
  },
);

/** Suspends a job until the event `e`. It has seen no event after it was taken. */
function suspend(context: WorkerContext, taken: Located): Promise<unknown> {
  const suspension = {
    fields: { waitsFor: ['e'] },
    eventsRevision: taken.entry.modRevision,
    needsMark: false,
  };
  return postpone(context, taken, new Postponement(Date.now() + HOUR_MS, suspension));
}

test('a job is not suspended if its event has just arrived', async () => {
  const { context, jobs, keys, keysIn, take } = await queueScene(newClerk());
  const taken = await take();
  await jobs.send('a', 'e');
  await suspend(context, taken);
  expect(await keysIn(keys.ready)).toHaveLength(1);
});

test("a wait's timeout does not replace an event that has just arrived", async () => {
  const { context, jobs, take } = await queueScene(newClerk());
  const own = { taken: await take(), stop: new AbortController(), checkFence: async () => {} };
  const call = { ...servicesOf(context), ...own } as unknown as Call;
  const store = new CheckpointStore(call);
  const events = new Events(call, store);
  await store.loaded;
  await jobs.send('a', 'e', 'in time');
  await events.timeOut('e', Date.now());
  await events.read(['e']);
  expect(events.get('e')).toMatchObject({ value: 'in time' });
});

test.each<[string, (scene: QueueScene) => Promise<unknown>]>([
  ['the job is cancelled', ({ jobs }) => jobs.cancel('a')],
  ['the job is taken', ({ jobs, take }) => jobs.reschedule('a', 0).then(take)],
  ['its notice is renewed', ({ keys, touch }) => touch(`${keys.noticesOf('a')}e`)],
])('a notice wakes no job if meanwhile %s', async (_, rival) => {
  const scene = await queueScene(newClerk());
  const { clerk, context, jobs, keys } = scene;
  await suspend(context, await scene.take());
  await jobs.send('a', 'e');
  beforeTxn(clerk, () => rival(scene));
  await wakeJobs(context, (await clerk.range({ prefix: keys.notices })).entries);
  expect(await scene.keysIn(keys.ready)).toEqual([]);
});

test.each<[string, (scene: QueueScene, run: JobRun) => Promise<unknown>, unknown]>([
  ['ignores the outcome', ({ jobs }, { tx }) => jobs.add(1, { id: 'b', tx }).then(() => 0), 0],
  [
    'reads the outcome',
    async ({ jobs }, { tx }) => (await jobs.add(1, { id: 'b', tx })).added,
    false,
  ],
  [
    'adds more to the group',
    async ({ jobs }, { tx }) => {
      await jobs.add(1, { id: 'b', group: 'g', tx });
      await jobs.add(2, { group: 'g', tx });
      return 0;
    },
    0,
  ],
])('a handler that %s does not add a job whose id a rival has taken', async (_, add, result) => {
  const scene = await queueScene(newClerk());
  await run(scene, await scene.take(), async (_job, tools) => {
    const returned = await add(scene, tools);
    await scene.jobs.add('rival', { id: 'b' });
    return returned;
  });
  expect(await scene.jobs.result('a')).toBe(result);
  expect(await scene.jobs.inspect('b')).toMatchObject({ data: 'rival' });
});

test('a job does not wait long for its name if a worker has just arrived', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  const { clerk, context, keys, keysIn, take } = await queueScene(newClerk());
  const taken = await take();
  beforeTxn(clerk, () => clerk.put(`${keys.workers}new`, encode({ holder: 'new' })));
  await new UnknownNames(context).defer(taken);
  expect(await keysIn(keys.later)).toHaveLength(1);
  expect(await keysIn(keys.dueAt(unknownNamesDueMs(Date.now())))).toEqual([]);
});

test('a successor is not delayed again if its predecessor has just ended', async () => {
  const { clerk, context, jobs, keys, take } = await queueScene(newClerk());
  const edit = { priority: 1, deduplication: { id: 'doc', replace: true } };
  const { id } = await jobs.add(1, edit);
  await take().then(() => jobs.add(2, edit));
  beforeTxn(clerk, () => jobs.cancel(id));
  expect(await moveDueJobs(context, (await clerk.range({ prefix: keys.later })).entries)).toBe(0);
});

test('an urgent job gets no lane if it has just been cancelled', async () => {
  const { context, jobs, take } = await queueScene(newClerk());
  const tenant = { group: 't', groupConcurrency: 1 };
  for (const priority of [2, 1]) await jobs.add(1, { ...tenant, id: `${priority}`, priority });
  const taken = await take();
  const urgent = await findUrgent(context, taken);
  expect(await jobs.cancel(String(urgent?.job.id))).toBe(true);
  expect(await yieldToUrgent(context, taken, urgent)).toBe(false);
});

const RATE = { jobs: 100, perMs: HOUR_MS };

/** The rate's key with a block of three takes, which began after this version. */
function block(baseVersion: number, lastMs = Date.now()): string {
  const takes = [
    [baseVersion, 1],
    [lastMs, 3],
  ] as const;
  return encode({ takes, hasBlock: true });
}

test.each<[string, (string | null)[], boolean]>([
  ['another take from it', [block(1)], true],
  ['its last take', [block(1), block(1)], false],
  ['a later block', [block(2)], false],
  ['an earlier block', [block(0)], false],
  ['an equal block in a new key', [null, block(1)], false],
])("a take from a rate's block notices %s", async (_, rivals, isGranted) => {
  const { clerk, context, keys } = await queueScene(newClerk());
  for (const value of ['', block(1)]) await clerk.put(keys.rate, value);
  const booking = new RateBudget(context, RATE, await clerk.getEntry(keys.rate)).bookFromBlock(1);
  for (const value of rivals) await (value ? clerk.put(keys.rate, value) : clerk.delete(keys.rate));
  expect((await clerk.txn({ compares: booking?.compares ?? [] })).succeeded).toBe(isGranted);
});

test("a slow take neither sets a block's time back nor replaces a later take", async () => {
  const { clerk, context, keys } = await queueScene(newClerk());
  const { revision } = await clerk.put(keys.rate, block(0));
  const allowance = new RateBudget(context, RATE, await clerk.getEntry(keys.rate));
  const booking = allowance.book({ ready: 1, room: 1 });
  const later = block(0, Date.now() + HOUR_MS);
  await clerk.put(keys.rate, later);
  await clerk.txn({ compares: booking.compares, success: [booking.step] });
  const slow = { ...booking, isFromBlock: false, stampedMs: 0 };
  expect(await allowance.confirm(slow, { jobs: 1, revision })).toBe(false);
  expect(await clerk.getEntry(keys.rate)).toMatchObject({ value: later, version: 3 });
});

test.each<[string, number, (scene: QueueScene, key: string) => Promise<unknown>]>([
  ['unchanged', 1, async () => {}],
  ['renewed', 0, ({ touch }, key) => touch(key)],
  ['deleted', 0, ({ clerk }, key) => clerk.delete(key)],
])('a late advance of a group whose mark is %s starts %i jobs', async (_, count, rival) => {
  const scene = await queueScene(newClerk());
  const { jobs, keys, keysIn, take } = scene;
  const edit = { delayMs: HOUR_MS, deduplication: { id: 'doc', replace: true } };
  await take();
  for (const options of [edit, { group: 'g' }, { group: 'g' }]) await jobs.add(1, options);
  // After a replacement, the group advances in a second write.
  await run(scene, await take(), async (_job, { tx }) => {
    await jobs.add(2, { ...edit, tx });
    await rival(scene, keys.busy('g'));
  });
  expect(await keysIn(keys.ready)).toHaveLength(count);
});
