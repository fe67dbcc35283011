import { setTimeout as wait } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { type JobHandler, type JobRun, race } from '../../recipes/index.ts';
import { HOUR_MS, withJob } from '../testing/job-scene.ts';

type Flow = (run: JobRun, late: Promise<void>) => Promise<{ readonly winner: string }>;

const OPTIONS = { leaseTtlMs: HOUR_MS } as const;
const DEADLINE_MS = 2_000;

const bothEvents = async (run: JobRun) => [await run.waitFor('x'), await run.waitFor('y')];
const event = (run: JobRun, name: string, late: Promise<void>) =>
  race(run, name, { late, [name]: run.waitFor(name) });

test.each<[string, Flow]>([
  ['one branch', (run, late) => race(run, 'r', { late, y: bothEvents(run) })],
  ['two races', (run, late) => event(run, 'x', late).then(() => event(run, 'y', late))],
  ['a wait and a race', (run, late) => run.waitFor('x').then(() => event(run, 'y', late))],
])('after an outage, two timely events in %s beat their deadline', (_, flow) =>
  withJob(async ({ clerk, jobs, work, end }) => {
    const handler: JobHandler = async (_, run) =>
      (await flow(run, run.sleep('deadline', DEADLINE_MS))).winner;
    await (await wait(500, work(handler, OPTIONS)))();
    for (const name of ['x', 'y']) await jobs.send('a', name, 1);
    await wait(DEADLINE_MS);
    // A deadline can overtake an event only while a write takes time.
    const txn = clerk.txn.bind(clerk);
    vi.spyOn(clerk, 'txn').mockImplementation((...given) => wait(20).then(() => txn(...given)));
    work(handler, OPTIONS);
    expect(await end()).toBe('y');
  }),
);
