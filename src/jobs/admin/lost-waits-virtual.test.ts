import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type JobRun, race, workflow } from '../../recipes/index.ts';
import { HOUR_MS, withJob } from '../testing/job-scene.ts';

type Rest = (run: JobRun, deadline: Promise<unknown>) => Promise<unknown>;

/** A step wins against a deadline of an hour and two other waits. Then the handler does `rest`. */
async function expectShown(rest: Rest, expected: object): Promise<void> {
  await withJob(async ({ work, jobs }) => {
    const handler = workflow(async (_, run) => {
      const deadline = run.sleep('deadline', HOUR_MS);
      await race(run, 'first', {
        paid: run.step('pay', () => 1),
        cancelled: () => run.waitFor('cancelled'),
        deadline,
      });
      await rest(run, deadline);
    });
    work(handler, { leaseTtlMs: HOUR_MS });
    await wait(5_000);
    const [listed] = (await jobs.list('delayed')).jobs;
    const job = await jobs.inspect(listed?.id ?? '');
    expect(job).toMatchObject({ ...listed });
    expect({
      hours: job?.dueAt && Math.round((job.dueAt.getTime() - Date.now()) / HOUR_MS),
      sleep: job?.sleep,
      events: job?.waitsFor,
      waits: job?.waits.map(({ name }) => name).sort(),
      lost: job?.timeline.flatMap((each) => (each.lostRace === 'first' ? each.name : [])).sort(),
    }).toMatchObject(expected);
  });
}

const lost = ['cancelled', 'deadline'];

test('a job is due at the end of its sleep, and not at the deadline that has lost', () =>
  expectShown((run) => run.sleep('delivery', 7 * HOUR_MS), {
    ...{ hours: 7, sleep: 'delivery', events: [], waits: ['delivery'], lost },
  }));

test('a job that waits for an event without a timeout is never due', () =>
  expectShown((run) => run.waitFor('signed'), {
    ...{ hours: null, sleep: null, events: ['signed'], waits: ['signed'], lost },
  }));

test('a deadline that a second race shares has not lost', () =>
  expectShown((run, late) => race(run, 'second', { late, signed: run.waitFor('signed') }), {
    ...{ hours: 1, sleep: 'deadline', events: ['signed'], lost: ['cancelled'] },
  }));

test('a race whose branch may hide the deadline has no losers beside it', () =>
  expectShown((run, late) => race(run, 'second', { late: () => late, go: run.waitFor('go') }), {
    ...{ hours: 1, sleep: 'deadline', lost: [] },
  }));

test('a job that awaits only a loser waits for it', () =>
  expectShown((_, deadline) => deadline, { hours: 1, sleep: 'deadline', waits: lost, lost }));

const besideOlderSleep: Rest = async (run) => {
  const limit = run.sleep('limit', 7 * HOUR_MS);
  await run.step('ask', () => 1);
  await race(run, 'second', { limit, signed: run.waitFor('signed') });
};

test.each<[string, number, Rest, RegExp]>([
  ['no other sleep', 1, (run) => run.waitFor('signed', { timeoutMs: 60_000 }), /^true$/],
  ['an older sleep', 0, besideOlderSleep, /^true$/],
  ['an older sleep', 1, besideOlderSleep, /would not move/],
])('reschedule beside a lost deadline and %s, by %i ms', (_, delayMs, rest, outcome) =>
  withJob(async ({ work, jobs }) => {
    const handler = workflow(async (_, run) => {
      const deadline = run.sleep('deadline', HOUR_MS);
      await race(run, 'first', { paid: run.step('pay', () => 1), deadline });
      await rest(run, deadline);
    });
    work(handler, { leaseTtlMs: HOUR_MS });
    await wait(2_000);
    expect(await jobs.reschedule('a', delayMs).then(String, String)).toMatch(outcome);
    expect((await wait(2_000).then(() => jobs.inspect('a')))?.waitsFor).toEqual(['signed']);
  }),
);

test.each([
  ['race', 0, /^true$/],
  ['race', 1_000, /^true$/],
  ['Promise.race', 0, /"deadline" may have lost a race.* name it/],
])('reschedule does not end the loser of a %s in %i ms, unless it is named', (kind, ms, outcome) =>
  withJob(async ({ work, jobs }) => {
    let hasExpired = false;
    const handler = workflow(async (_, run) => {
      const deadline = run.sleep('deadline', HOUR_MS);
      void deadline.then(() => {
        hasExpired = true;
      });
      const paid = run.waitFor('paid');
      await (kind === 'race' ? race(run, 'r', { paid, deadline }) : Promise.race([paid, deadline]));
      await run.waitFor('signed');
    });
    work(handler, { leaseTtlMs: HOUR_MS });
    await wait(2_000).then(() => jobs.send('a', 'paid'));
    await wait(5_000);
    expect(await jobs.reschedule('a', ms).then(String, String)).toMatch(outcome);
    expect(await wait(5_000).then(() => hasExpired)).toBe(false);
    expect(await jobs.reschedule('a', 0, { sleep: 'deadline' })).toBe(true);
    expect(await wait(5_000).then(() => hasExpired)).toBe(true);
  }),
);

test('reschedule ends a deadline whose race is still open', () =>
  withJob(async ({ work, jobs, end }) => {
    work(async (_, { step, sleep, waitFor }) => {
      await step('ask', () => 1);
      return await Promise.race([waitFor('paid'), sleep('deadline', HOUR_MS).then(() => 'late')]);
    });
    await wait(2_000).then(() => jobs.reschedule('a', 0));
    expect(await end()).toBe('late');
  }));
