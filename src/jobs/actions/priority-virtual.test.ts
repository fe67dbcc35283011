import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { type AddOptions, type Queue, workflow } from '../../recipes/index.ts';
import { down, HOUR_MS, withJob, withQueue } from '../testing/job-scene.ts';

const LANE = { group: 'g/%', groupConcurrency: 1 };

async function addAll(jobs: Queue, ids: string, options: AddOptions = {}): Promise<void> {
  for (const id of ids) await jobs.add(null, { id, ...options });
}

async function readyIn(jobs: Queue): Promise<string> {
  return (await jobs.list('ready')).jobs.map(({ id }) => id).join('');
}

test.each<AddOptions>([{}, { priority: 5 }, LANE])(
  'a job of %j that is made urgent runs first, and keeps its event',
  (options) =>
    withQueue(async ({ jobs, work, end }) => {
      await addAll(jobs, 'bcad', options);
      await jobs.send('a', 'paid');
      expect(await jobs.changePriority('a', 1)).toBe(true);
      expect(await jobs.inspect('a')).toMatchObject({ priority: 1 });
      expect(await jobs.status('a')).toEqual({ state: 'pending', attempts: 0 });
      let ran = '';
      work(
        workflow(({ id }, { waitFor }) => {
          ran += id;
          return id === 'a' && waitFor('paid', { timeoutMs: 100 });
        }),
      );
      expect([await end(), await end('d'), ran]).toEqual([true, false, 'abcd']);
    }),
);

test('jobs of one priority keep their age, and null removes a priority', () =>
  withQueue(async ({ jobs }) => {
    await addAll(jobs, 'ab');
    await addAll(jobs, 'cd', { priority: 3 });
    await addAll(jobs, 'e');
    await jobs.changePriority('b', 3);
    await jobs.changePriority('c', null);
    expect(await readyIn(jobs)).toBe('bdace');
    await jobs.changePriority('b', null);
    expect([await jobs.cancel('c'), await readyIn(jobs)]).toEqual([true, 'dabe']);
  }));

test.each(['an event', 'a sleep', 'a child', 'a retry'])(
  'a begun job keeps its steps, its key and the new priority across %s',
  (way) =>
    withQueue(async ({ jobs, work, end }) => {
      await jobs.add(null, { id: 'a', attempts: 1 });
      const [keys, stepKeys] = [new Set<string>(), [] as string[]];
      const handler = workflow(async ({ id, key, run: count }, run) => {
        if (id !== 'a') return id;
        keys.add(key);
        await run.step('charge', (step) => stepKeys.push(step.key));
        await run.waitFor('first');
        if (way === 'an event') await run.waitFor('second');
        if (way === 'a sleep') await run.sleep('rest', 2_000);
        if (way === 'a child') await run.child('part', null, { delayMs: 2_000, priority: 1 });
        if (way === 'a retry' && count === 2) down();
        return (await jobs.inspect('a'))?.priority === 2;
      });
      work(handler, { onError() {} });
      await sleep(1_500);
      expect(await jobs.changePriority('a', 2)).toBe(true);
      await jobs.send('a', 'first').then(() => sleep(1_500));
      await (way === 'a retry' ? jobs.retry('a') : jobs.send('a', 'second'));
      expect([await end(), keys.size, stepKeys.length]).toEqual([true, 1, 1]);
    }),
);

test('a delayed job keeps its time, and then passes the backlog', () =>
  withQueue(async ({ jobs, work }) => {
    await addAll(jobs, 'bc');
    await addAll(jobs, 'a', { delayMs: 1_000 });
    await jobs.changePriority('a', 1);
    await jobs.pause();
    work(() => {});
    expect(await sleep(500).then(() => readyIn(jobs))).toBe('bc');
    expect(await sleep(1_000).then(() => readyIn(jobs))).toBe('abc');
  }));

test.each(['cancel', 'reschedule'])('%s of such a job frees its place in the group', (call) =>
  withQueue(async ({ jobs }) => {
    await addAll(jobs, 'ab', LANE);
    await jobs.changePriority('a', 1);
    await (call === 'cancel' ? jobs.cancel('a') : jobs.reschedule('a', HOUR_MS));
    expect(await readyIn(jobs)).toBe('b');
  }),
);

test('such a job shows as a long run, and can be cancelled while it runs', () =>
  withJob(async ({ jobs, work }) => {
    await jobs.changePriority('a', 1);
    const aborted = new Promise((resolve) =>
      work((_, { signal }) => sleep(HOUR_MS, null, { signal }).catch(resolve)),
    );
    await sleep(5_000);
    expect(await jobs.summary()).toMatchObject({ longestRun: { id: 'a' } });
    expect([await jobs.changePriority('a', 2), await jobs.cancel('a')]).toEqual([false, true]);
    await aborted;
  }));

test('an unknown job gives false, and an ordered group or a wrong number is refused', () =>
  withQueue(async ({ jobs }) => {
    await jobs.add(null, { id: 'a', group: 'g' });
    expect(await jobs.changePriority('b', 1)).toBe(false);
    await expect(jobs.changePriority('a', 1)).rejects.toThrow('would break the order');
    for (const wrong of [0, undefined, { priority: 1 }])
      await expect(jobs.changePriority('a', wrong as number)).rejects.toThrow('priority: expected');
  }));

test("retryAll keeps a group's order, whatever the clocks of its producers said", () =>
  withQueue(async ({ jobs, work, end }) => {
    for (const id of 'cab') {
      const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - (id === 'a' ? 5_000 : 0));
      const added = jobs.add(null, { id, group: 'g' });
      clock.mockRestore();
      await added;
    }
    const stop = work(down, { attempts: 1, onError() {} });
    await end('b').then(stop);
    await jobs.retryAll();
    const started: string[] = [];
    work(({ id }) => void started.push(id));
    await Promise.all([...'abc'].map((id) => end(id)));
    expect(started.join('')).toBe('cab');
  }));
