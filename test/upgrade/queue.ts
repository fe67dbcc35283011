import { createRequire } from 'node:module';
import { expect, onTestFinished } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { type JobHandler, type Queue, queue } from '../../src/recipes/index.ts';
import { startServer } from '../../src/server/index.ts';
import { audit, type Tried, type Wish } from '../recipes/queue-audit.ts';
import { start } from '../recipes/queue-suite.ts';
import { untilDelayed } from '../recipes/steps-suite.ts';

const JOBS = 120;

/** Both builds add, fail and finish each other's jobs. `main` is the released `quorate` command. */
export async function shareQueue(main: string): Promise<void> {
  const released = createRequire(main);
  const urls = ['http://127.0.0.1:0'];
  const server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: urls,
    listenPeerUrls: urls,
  });
  onTestFinished(() => server.close());
  const options = { endpoints: server.clientUrls, requestTimeoutMs: 60_000 };
  const clerk = await Clerk.connect(options);
  const oldClerk: Clerk = await released('../client/index.js').Clerk.connect(options);
  for (const each of [clerk, oldClerk]) onTestFinished(() => each.close());
  const present = queue<Wish>(clerk, 'q');
  const old: Queue<Wish> = released('../recipes/index.js').queue(oldClerk, 'q');
  expect(released('../recipes/index.js').queue).not.toBe(queue);

  const tried: Tried[] = [];
  for (let at = 0; at < JOBS; at++) {
    const [id, group, isOld] = [`${at}`, at % 7 < 3 ? null : `g${at % 7}`, at % 2 === 0];
    const data = { hasChild: at % 5 === 0, failsOnce: at % 3 === 0 };
    const timing = { delayMs: at % 5, ...(!isOld && { priority: at }) };
    await (isOld ? old : present).add(data, { id, ...(group === null ? timing : { group }) });
    expect(await old.status(id)).toMatchObject({ state: 'pending' });
    tried.push({ id, group, data, beganAt: at, endedAt: at });
  }
  const users = new Set<Queue<Wish>>();
  const stops = [old, present].map((jobs) => {
    const handler: JobHandler<Wish> = async ({ id, group, data, attempt }, { tx }) => {
      users.add(jobs);
      await expect.poll(() => users.size, { timeout: 60_000 }).toBe(2);
      if (data.hasChild) await jobs.add({}, { tx, id: `${id}.child`, ...(group && { group }) });
      tx.append(`log/${group ?? id}`, `${id} `);
      if (data.failsOnce && attempt === 1) throw new Error('planned');
    };
    return start(jobs, handler, { concurrency: 3, ...(jobs === present && { prefetch: true }) });
  });
  await Promise.all(
    tried
      .filter((_, at) => at % 11 === 0)
      .map(async (job) => {
        job.cancel = await present.cancel(job.id);
      }),
  );
  for (const { id, data } of tried.filter(({ cancel }) => cancel !== true)) {
    await old.result(id);
    if (data.hasChild) await present.result(`${id}.child`);
  }
  for (const stop of stops) await stop();
  expect(await audit(clerk, tried)).toBeGreaterThan(JOBS);
  await waitBeside(
    queue(clerk, 'w', { keepHistory: true }),
    released('../recipes/index.js').queue(oldClerk, 'w'),
  );
  await shareSeparateData(queue(clerk, 's'), released('../recipes/index.js').queue(oldClerk, 's'));
}

/** A released worker finds the data that this build has stored apart. */
async function shareSeparateData(present: Queue, old: Queue): Promise<void> {
  const large = 'x'.repeat(5_000);
  await old.add(large, { id: 'a' });
  const later: JobHandler = (_, { retryAfter }) => Promise.reject(retryAfter(3_600_000));
  const stop = start(present, later);
  await untilDelayed(present, 'a');
  await stop();
  await present.reschedule('a', 0);
  start(old, ({ data }) => data);
  expect(await present.result('a')).toBe(large);
}

/** A released worker goes on with jobs that have waited for events under this build. */
async function waitBeside(present: Queue, old: Queue): Promise<void> {
  const handler: JobHandler = async (_, { step, waitFor }) => [
    await step('charge', () => 1),
    await waitFor('paid'),
  ];
  const stop = start(present, handler);
  await old.add(null, { id: 'a', group: 'g' });
  await present.add(null, { id: 'b' });
  for (const id of 'ab') await untilDelayed(present, id);
  await stop();
  await present.send('a', 'paid', 'a');
  start(old, handler);
  await present.send('b', 'paid', 'b');
  for (const id of 'ab') expect(await present.result(id)).toEqual([1, id]);
}
