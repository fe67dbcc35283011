import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { JobHandler } from '../../recipes/index.ts';
import { collectWarnings, down, withQueue } from '../testing/job-scene.ts';

collectWarnings();

const LIMITED = { rate: { jobs: 1, perMs: 1_000 }, concurrency: 5, backoffMs: 10, onError() {} };

test('an offered job does not wait behind the next take of its worker', () =>
  withQueue(async ({ jobs, work }) => {
    const [started, first] = [[] as unknown[], Promise.withResolvers<void>()];
    const handler: JobHandler = ({ data }) => started.push(data) > 1 || first.promise;
    work(handler, { rate: { jobs: 2, perMs: 60_000 }, concurrency: 2 });
    await jobs.add('first').then(() => wait(500));
    // A job with a group begins only after its offer was accepted. The first job ends meanwhile.
    await jobs.add('offered', { group: 'g' });
    first.resolve();
    await wait(500);
    expect(started).toEqual(['first', 'offered']);
  }));

test.each([1, 2])('a backlog does not keep the rate from a retry, with %i workers', (workers) =>
  withQueue(async ({ jobs, work, end }) => {
    let others = 0;
    const handler: JobHandler = ({ id }, { step }) =>
      id === 'a' ? step('call', ({ attempt }) => (attempt < 3 ? down() : others)) : others++;
    await jobs.add(0, { id: 'a' });
    await Promise.all(Array.from({ length: 12 }, () => jobs.add(0)));
    for (let n = 0; n < workers; n++) work(handler, LIMITED);
    // Two workers race for each start, but the retry still precedes half of the backlog.
    expect(await end()).toBeLessThanOrEqual(workers === 1 ? 2 : 6);
  }),
);

test('a job that is put back without a run delays no other job', () =>
  withQueue(async ({ jobs, work }) => {
    let starts = 0;
    for (const name of ['mistyped', 'mistyped', 'known']) await jobs.add(0, { name });
    await wait(500, work({ known: () => starts++ }, LIMITED));
    expect(starts).toBe(1);
  }));

test('retries obey the rate during a stop, also if their handler has returned', () =>
  withQueue(async ({ jobs, work }) => {
    const startsMs: number[] = [];
    await jobs.add(0);
    const handler: JobHandler = (_, { step }) => {
      if (startsMs.length === 0) startsMs.push(Date.now());
      const branches = ['x', 'y'].map((name) =>
        step(name, ({ attempt }) => (attempt === 1 ? down() : startsMs.push(Date.now()))),
      );
      return Promise.race([...branches, wait(200)]);
    };
    const stop = work(handler, LIMITED);
    await wait(500).then(stop);
    const gapsMs = startsMs.slice(1).map((atMs, at) => atMs - Number(startsMs[at]));
    expect(gapsMs.map((ms) => ms > 950)).toEqual([true, true]);
  }));
