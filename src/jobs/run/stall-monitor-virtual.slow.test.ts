import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type JobHandler, workflow } from '../../recipes/index.ts';
import { collectWarnings, down, HOUR_MS, withJob } from '../testing/job-scene.ts';

const warnings = collectWarnings();
const QUIET = { leaseTtlMs: HOUR_MS, backoffMs: 100, onError() {} };
const long = () => wait(14 * 60_000);

test.each<[string, JobHandler]>([
  ['a plain handler', long],
  ['a second attempt', ({ attempt }) => (attempt === 1 ? down() : long())],
  [
    'a plain handler that was postponed',
    ({ run }, { retryAfter }) => (run === 1 ? Promise.reject(retryAfter(100)) : long()),
  ],
  ['a step', workflow((_, { step }) => step('render', long))],
  ['a step after a sleep', (_, { step, sleep }) => sleep('x', 100).then(() => step('y', long))],
  ['the work after a sleep', workflow((_, { sleep }) => sleep('night', 100).then(long))],
])('%s may take minutes beside a suspended workflow', (_, handler) =>
  withJob(async ({ jobs, work }) => {
    await jobs.add(1, { id: 'b' });
    work((job, run) => (job.id === 'a' ? run.waitFor('paid') : handler(job, run)), QUIET);
    await jobs.result('b');
    expect(warnings()).toBe('');
  }),
);

/** The pool has one connection. The handler takes it outside steps, and loses it in its sleep. */
function leaky(sleepMs: number, isAfterStep = false): JobHandler {
  let isTaken = false;
  return async (_, { step, sleep }) => {
    if (isAfterStep) await step('first', () => 1);
    if (isTaken) await new Promise(() => {});
    isTaken = true;
    await sleep('night', sleepMs);
    isTaken = false;
  };
}

test.each<[string, JobHandler, number]>([
  ['a woken job', leaky(1_000), 0],
  ['a woken job after its first step', leaky(1_000, true), 0],
  ['a new workflow', workflow(leaky(HOUR_MS)), 1],
])('a worker warns if %s waits for a leaked connection', (_, handler, further) =>
  withJob(async ({ jobs, work }) => {
    if (further > 0) await jobs.add(1);
    work(handler, QUIET);
    await wait(110_000);
    expect(warnings()).toBe('');
    await wait(10 * 60_000);
    expect(warnings()).toMatch(/^.*for 2 minutes.*A connection pool may be empty.*\n$/);
  }),
);

test('a worker names the leak after a quarter of an hour if a plain handler waits for it', () =>
  withJob(async ({ jobs, work }) => {
    await jobs.add(1);
    work(leaky(HOUR_MS), QUIET);
    await wait(17 * 60_000);
    expect(warnings()).toMatch(/for 15 minutes.*A connection pool may be empty/);
  }));
