import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type JobRun, queue, race } from '../../recipes/index.ts';
import { testMember } from '../../server/calls/testing/member.ts';

/* A deadline can overtake an event only while a write takes time, so this needs a real member. */

type Flow = (run: JobRun, late: Promise<void>) => Promise<{ readonly winner: string }>;

const DEADLINE_MS = 5_000;

const bothEvents = async (run: JobRun) => [await run.waitFor('x'), await run.waitFor('y')];
const event = (run: JobRun, name: string, late: Promise<void>) =>
  race(run, name, { late, [name]: run.waitFor(name) });

const FLOWS: Readonly<Record<string, Flow>> = {
  branch: (run, late) => race(run, 'r', { late, y: bothEvents(run) }),
  races: (run, late) => event(run, 'x', late).then(() => event(run, 'y', late)),
  wait: (run, late) => run.waitFor('x').then(() => event(run, 'y', late)),
};

test('after an outage, a series of timely events beats its deadline', async () => {
  const jobs = queue<null, string | undefined>(await (await testMember()).clerk(), 'q');
  const ids = Object.keys(FLOWS);
  const workUntil = async <T>(ended: Promise<T>): Promise<T> => {
    const stop = new AbortController();
    const working = jobs.work(
      async ({ id }, run) => (await FLOWS[id]?.(run, run.sleep('deadline', DEADLINE_MS)))?.winner,
      { removedSteps: 'any', concurrency: ids.length, signal: stop.signal },
    );
    const result = await ended.finally(() => stop.abort());
    await working;
    return result;
  };
  await Promise.all(ids.map((id) => jobs.add(null, { id })));
  await workUntil(expect.poll(async () => (await jobs.counts()).delayed).toBe(ids.length));
  for (const name of ['x', 'y']) await Promise.all(ids.map((id) => jobs.send(id, name, 1)));
  await wait(DEADLINE_MS);
  expect(await workUntil(Promise.all(ids.map((id) => jobs.result(id))))).toEqual(['y', 'y', 'y']);
});
