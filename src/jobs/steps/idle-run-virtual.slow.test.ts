import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import {
  fanOut,
  type JobHandler,
  type JobRun,
  queue,
  type WorkOptions,
} from '../../recipes/index.ts';
import { collectWarnings, HOUR_MS, type Scene, withJob, withQueue } from '../testing/job-scene.ts';

const warnings = collectWarnings();
const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const calm = { leaseTtlMs: HOUR_MS, onError() {} };

test('40 children get nearly all of a rate', () =>
  withJob(async ({ work, end }) => {
    const startMs = Date.now();
    const handler: JobHandler = ({ id, run }, { child }) =>
      id === 'a' ? Promise.all(upTo(40).map((n) => child(`${n}`, n))).then(() => run) : wait(20);
    work(handler, { concurrency: 5, rate: { jobs: 1, perMs: 1_000 } });
    expect(await end()).toBeLessThanOrEqual(6);
    expect(Date.now() - startMs).toBeLessThan(50_000);
  }));

test('a parent hears at once of each child that ends minutes apart, and runs seldom', () =>
  withJob(async ({ clerk, jobs, work }) => {
    const handler: JobHandler = async ({ run }, { child, step }) => {
      const follow = async (n: number): Promise<number> => {
        const endMs = await child<number>(`${n}`, n, { queue: 'parts', delayMs: n * 130_000 });
        return await step(`after ${n}`, () => Date.now() - endMs);
      };
      return [run <= 7, Math.max(...(await Promise.all(upTo(18).map(follow)))) < 1_000];
    };
    work(handler, { ...calm, timeoutMs: 60_000 });
    work(() => Date.now(), calm, queue(clerk, 'parts'));
    expect([await jobs.result('a'), warnings()]).toEqual([[true, true], '']);
  }));

const listener: JobHandler = ({ id, run }, { child }) =>
  id === 'a'
    ? Promise.allSettled(upTo(32).map((n) => child(`${n}`, n, { queue: 'parts' }))).then(() => run)
    : wait(100_000);

/** Ends one child of `listener`. */
async function endChild({ clerk }: Scene, n: number): Promise<void> {
  const parts = queue(clerk, 'parts');
  await parts.cancel(`${(await parts.list('ready')).jobs.find(({ data }) => data === n)?.id}`);
  await wait(400);
}

/** Leaves the job `a` with its last child. Returns the stop of its worker. */
async function almostDone(scene: Scene, options: WorkOptions = {}, handler = listener) {
  const stop = scene.work(handler, { ...calm, ...options });
  await wait(400);
  for (const n of upTo(31)) await endChild(scene, n);
  return stop;
}

test('a job with many children waits in memory, and is suspended after a quiet time', () =>
  withJob(async (scene) => {
    const { jobs, end } = scene;
    await almostDone(scene);
    expect(await jobs.inspect('a')).toMatchObject({
      state: 'delayed',
      runs: 4,
      waitsFor: ['31'],
      runningSince: null,
    });
    await wait(33 * 60_000);
    expect(await jobs.inspect('a')).toMatchObject({ state: 'delayed', runs: 5, waitsFor: ['31'] });
    await endChild(scene, 31);
    expect([await end(), warnings()]).toEqual([6, '']);
  }));

test('an idle job is counted, listed and cleared as a delayed one', () =>
  withJob(async (scene) => {
    const { clerk, jobs } = scene;
    await almostDone(scene);
    await jobs.add(null, { id: 'b', delayMs: HOUR_MS });
    await jobs.add(null, { id: 'c' }).then(() => wait(500));
    expect(await jobs.counts()).toMatchObject({ delayed: 2, running: 1 });
    expect((await jobs.list('running')).jobs).toMatchObject([{ id: 'c' }]);
    for (const newestFirst of [false, true]) {
      const first = await jobs.list('delayed', { limit: 1, newestFirst });
      const rest = await jobs.list('delayed', { after: `${first.next}`, newestFirst });
      expect([...first.jobs, ...rest.jobs]).toMatchObject([{ id: 'b' }, { waitsFor: ['31'] }]);
    }
    const left: number[] = [];
    expect([await jobs.clear('delayed', { onLeft: (n) => left.push(n) }), left]).toEqual([1, [1]]);
    expect(await jobs.clear('delayed', { begun: true })).toBe(1);
    expect(await jobs.counts()).toMatchObject({ delayed: 0, running: 1 });
    expect((await clerk.range({ prefix: 'queue/q/control/idle/' })).count).toBe(0);
  }));

test.each([{}, { group: 't' }, { group: 't', groupConcurrency: 1 }])(
  'reschedule moves the sleep of an idle job with %j, and clear spares its step',
  (given) =>
    withQueue(async (scene) => {
      const { jobs, end } = scene;
      let calls = 0;
      await jobs.add(null, { id: 'a', ...given });
      await almostDone(scene, {}, async (job, run) => {
        const slow = run.waitFor('go').then(() => run.step('slow', () => wait(3_000)));
        await Promise.race([Promise.all([listener(job, run), slow]), run.sleep('limit', 240_000)]);
        return await run.step('last', () => wait(2_000, ++calls));
      });
      await jobs.send('a', 'go').then(() => wait(400));
      expect([await jobs.clear('delayed', { begun: true }), await jobs.reschedule('a', 0)]).toEqual(
        [0, false],
      );
      await wait(4_000);
      expect(await jobs.inspect('a')).toMatchObject({ state: 'delayed', sleep: 'limit', runs: 4 });
      expect(await jobs.reschedule('a', 1_000)).toBe(true);
      await wait(2_000);
      expect(calls).toBe(1);
      await endChild(scene, 31);
      expect([await end(), calls, warnings()]).toEqual([1, 1, '']);
    }),
);

test('a run that was slow does not look so while it is idle', () =>
  withJob(async ({ jobs, work }) => {
    work((_, run) =>
      wait(5_000).then(() => fanOut(run, 'all', [1, 2], { queue: 'parts', pendingMax: 1 })),
    );
    await wait(10_000);
    expect(await jobs.inspect('a')).toMatchObject({ state: 'running', runningSince: null });
  }));

test('a parent finds a child that ends without an event, while its others keep ending', () =>
  withJob(async ({ clerk, work }) => {
    const seen: unknown[] = [];
    const parent = ({ child }: JobRun) =>
      Promise.all([
        child('silent', 0, { queue: 'old' }).catch(({ code }) => seen.push(code)),
        ...upTo(16).map((n) => child(`${n}`, n, { delayMs: n * 45_000 })),
      ]);
    work(({ id }, run) => id === 'a' && parent(run), calm);
    await wait(6 * 60_000).then(() => clerk.delete({ prefix: 'queue/old/' }));
    await wait(5 * 60_000);
    expect(seen).toEqual(['JOB_UNKNOWN']);
  }));

test('an idle run does not go on in a paused queue', () =>
  withJob(async (scene) => {
    const { jobs, end } = scene;
    await almostDone(scene).then(() => jobs.pause());
    await endChild(scene, 31);
    expect(await jobs.inspect('a')).toMatchObject({ state: 'ready' });
    await jobs.resume();
    expect(await end()).toBe(6);
  }));

test('an idle run does not delay a stop', () =>
  withJob(async (scene) => {
    const stop = await almostDone(scene);
    const startMs = Date.now();
    await stop();
    expect([Date.now() - startMs < 500, (await scene.jobs.counts()).running]).toEqual([true, 0]);
  }));

test('an idle run waits for a slot, or moves to a free worker', () =>
  withJob(async (scene) => {
    const { jobs, work, end } = scene;
    await almostDone(scene);
    await jobs.add('long').then(() => wait(500));
    await endChild(scene, 31).then(() => wait(80_000));
    expect([(await jobs.status('a'))?.state, warnings()]).toEqual(['pending', '']);
    work(listener, calm);
    expect(await Promise.race([end(), wait(5_000)])).toBe(6);
  }));

test.each([
  [{ globalConcurrency: 1 }, {}],
  [{}, { group: 't', groupConcurrency: 1 }],
])('a wide parent leaves the limit of %j %j to its children', (options, given) =>
  withJob(async ({ jobs, work, end }) => {
    await jobs.add(null, { id: 'b', ...given });
    const all = async (run: JobRun) => [
      (await Promise.all(upTo(16).map((n) => run.child(`${n}`, n, given)))).length,
      (await fanOut(run, 'more', upTo(6), { ...given, pendingMax: 2 })).length,
    ];
    work(({ id }, run) => (id === 'b' ? all(run) : wait(300)), options);
    expect(await end('b')).toEqual([16, 6]);
  }),
);

test.each([
  [{ globalConcurrency: 1 }, {}],
  [{}, { group: 't', groupConcurrency: 1 }],
])('under the limit of %j %j, a run is idle until another job comes', (options, given) =>
  withQueue(async (scene) => {
    const { jobs } = scene;
    await jobs.add(null, { id: 'a', ...given });
    await almostDone(scene, options);
    await jobs.add(null, { id: 'b', ...given }).then(() => wait(1_000));
    expect(await jobs.inspect('b')).toMatchObject({ state: 'running' });
    expect(await jobs.status('a')).toMatchObject({ runs: 5 });
  }),
);

test('a step and an early event can follow 1,200 calls of child', () =>
  withJob(async ({ jobs, work, end }) => {
    const parent = async ({ child, step, sleep, waitFor }: JobRun) => {
      const all = await Promise.all(upTo(1_200).map((n) => child(`${n}`, n)));
      await step('send', () => jobs.send('a', 'early', all.length));
      await sleep('replay', 1_000);
      return await waitFor('early');
    };
    work(({ id }, run) => id === 'a' && parent(run), { concurrency: 100 });
    expect(await end()).toBe(1_200);
  }));

test('too many calls of child fail before one is added', () =>
  withJob(async ({ clerk, work, end }) => {
    work(
      (_, { child }) => Promise.all(upTo(5_001).map((n) => child(`${n}`, n, { queue: 'parts' }))),
      calm,
    );
    expect(await end()).toContain('at most 5,000 calls of child: use fanOut');
    expect((await queue(clerk, 'parts').counts()).ready).toBe(0);
  }));
