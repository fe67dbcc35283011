import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { JobHandler, JobRun } from '../../recipes/index.ts';
import { down, HOUR_MS, type Scene, withJob } from '../testing/job-scene.ts';

const QUIET = { leaseTtlMs: HOUR_MS, attempts: 1, graceMs: 0, onError() {} };

/** Returns the winner. `shipping` calls its step after a read that is slow in the first run. */
type Choice = (shipping: () => Promise<unknown>, run: JobRun) => Promise<unknown>;

const late = (ms = 5_000) => wait(ms, 'refund');
const limited: Choice = (shipping) => Promise.race([shipping(), late()]);
/** As a driver that gives each query a time limit. */
const query = (ms: number) => Promise.race([wait(ms), wait(2_000).then(down)]);

function acting(choose: Choice, acted: Set<unknown>, { readMs = 5_200, actMs = 20 } = {}) {
  const handler: JobHandler = async ({ run: count }, run) => {
    const read = () => wait(count === 1 ? readMs : 10);
    const winner = await choose(() => read().then(() => run.step('ship', () => 'ship')), run);
    await run.step(`act-${winner}`, () => wait(count === 1 ? actMs : 20, acted.add(winner).size));
    await wait(1_000).then(() => run.sleep('night', 10_000));
    return await run.sleep('survey', 10_000).then(() => winner);
  };
  return handler;
}

async function guardsOf({ clerk }: Scene): Promise<string[]> {
  const { entries } = await clerk.range({ prefix: 'queue/q/checkpoint/' });
  return entries.flatMap(({ key }) => key.split('.guards/').slice(1));
}

test.each<[string, Choice, number?]>([
  ['returns', limited],
  ['is long', (shipping) => Promise.race([shipping(), late(90_000)]), 90_200],
  ['beats a read that outlasts the run', limited, HOUR_MS],
  ['throws', (shipping) => Promise.race([shipping(), late().then(down)]).catch(() => 'refund')],
  ['is in Promise.any', (shipping) => Promise.any([shipping(), late()])],
  [
    'is listed first, after a query',
    (shipping) => query(5).then(() => Promise.race([late(), shipping()])),
  ],
  [
    'began before an earlier step',
    async (shipping, run) => {
      const deadline = late(8_000);
      await run.step('charge', () => wait(3_000));
      return await Promise.race([shipping(), deadline]);
    },
  ],
  [
    'is followed by a step of a parallel branch',
    async (shipping, run) => {
      const mail = wait(5_050).then(() => run.step('mail', () => 1));
      const choice = limited(shipping, run).then((winner) => wait(100, winner));
      return (await Promise.all([choice, mail]))[0];
    },
  ],
  [
    'is followed by the step of its loser',
    (shipping, run) => limited(shipping, run).then((winner) => wait(500, winner)),
  ],
  [
    'beats a branch that ends with a read',
    (shipping) => Promise.race([shipping().then((value) => wait(10, value)), late()]),
  ],
])('a timer that wins before any call stays the winner if it %s', (_, choose, readMs = 5_200) =>
  withJob(async ({ work, lateEnd }) => {
    const acted = new Set();
    work(acting(choose, acted, { readMs }), QUIET);
    expect([await lateEnd(), [...acted]]).toEqual(['refund', ['refund']]);
  }),
);

test.each([100, 5_000])('a timer of %i ms stays the winner if the refund is cut off', (ms) =>
  withJob(async ({ work, lateEnd }) => {
    const acted = new Set();
    const choose: Choice = (shipping) => Promise.race([shipping(), late(ms)]);
    const handler = acting(choose, acted, { readMs: HOUR_MS, actMs: HOUR_MS });
    await (await wait(6_000, work(handler, QUIET)))();
    work(handler, QUIET);
    expect([await lateEnd(), [...acted]]).toEqual(['refund', ['refund']]);
  }),
);

test('the next attempt may beat a timer whose error was thrown after an alert', () =>
  withJob(async ({ work, lateEnd }) => {
    const choose: Choice = (shipping, run) =>
      Promise.race([shipping(), late().then(down)]).catch((error) =>
        run.step('alert', () => 1).then(() => Promise.reject(error)),
      );
    work(acting(choose, new Set(), { readMs: HOUR_MS }), { ...QUIET, attempts: 2 });
    expect(await lateEnd()).toBe('ship');
  }));

test("a library's quick races cost no row, and its slow ones a limited number", () =>
  withJob(async (scene) => {
    scene.work(async (_, run) => {
      await query(100).then(() => run.waitFor('go'));
      for (let at = 0; at < 110; at++) await query(300);
      await run.waitFor('no');
    }, QUIET);
    expect(await wait(1_000).then(() => guardsOf(scene))).toEqual([]);
    await scene.jobs.send('a', 'go');
    expect(await wait(50_000).then(() => guardsOf(scene))).toHaveLength(100);
  }));

test.each<[string, (count: number) => unknown]>([
  ['is slow once', (count) => query(count === 1 ? 1_000 : 5)],
  ['is slow, and then cached', (count) => count === 1 && query(1_000)],
  ['times out once', (count) => query(count === 1 ? 3_000 : 5).catch(String)],
  ['lists its timer first', () => Promise.race([wait(2_000).then(down), wait(5)])],
])("a library's race that %s delays no later race", (_, read) =>
  withJob(async ({ work, end }) => {
    const startMs = Date.now();
    work(async ({ run: count }, run) => {
      await read(count);
      const sleeps = (...times: number[]) => times.map((ms) => run.sleep(`z${ms}`, ms).then());
      await Promise.all([Promise.race(sleeps(3_000, 4_000)), Promise.race(sleeps(4_001, 3_001))]);
    }, QUIET);
    expect(await end()).toBeUndefined();
    expect(Date.now() - startMs).toBeLessThan(8_000);
  }),
);

test.each<[string, number, (count: number) => unknown]>([
  ['comes again', 8_000, (count) => query(count === 1 ? 1_000 : 5)],
  ['does not come again', 70_000, (count) => count === 1 && query(1_000)],
])("a library's slow race that %s fails no job after a passing error", (_, limitMs, read) =>
  withJob(async ({ work, lateEnd }) => {
    const startMs = Date.now();
    const handler: JobHandler = async ({ run: count }, run) => {
      await read(count);
      if (count === 1) await run.step('alert', () => 1).then(down);
      return await Promise.race([run.waitFor('no').then(), run.sleep('z', 300).then(() => 'late')]);
    };
    work(handler, { ...QUIET, attempts: 2, timeoutMs: 5_000 });
    expect(await lateEnd()).toBe('late');
    expect(Date.now() - startMs).toBeLessThan(limitMs);
  }),
);
