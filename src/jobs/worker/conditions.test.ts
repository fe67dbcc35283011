import { expect, test } from 'vitest';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { beforeTxn, queueScene, sharedMember } from '../../recipes/testing/races.ts';
import { encode, jobOf, rateOf } from '../format/index.ts';
import { Postponement, postpone } from '../run/failed-runs.ts';
import { changeLane } from '../transitions/moves.ts';
import { GlobalLimit } from './global-limit.ts';
import { deleteStaleKeys } from './housekeeping.ts';
import { RateAccount, RateBudget } from './rate.ts';
import { MAINTENANCE_PAUSE_MS_MAX } from './roles.ts';
import { StoppingRuns } from './stopping-runs.ts';

/* The limits and keys that workers share. A rival writes between a worker's read and its write. */

const newClerk = sharedMember();
const RATE = { jobs: 3, perMs: 3_600_000 };

test.each(['take', 'cancel'])(
  "the room under globalConcurrency ends with a rival's %s",
  async (act) => {
    const { clerk, context, keys, take, touch } = await queueScene(newClerk());
    const limit = new GlobalLimit(context, Object({ spare: 0 }));
    const { conditions: compares } = await limit.untilRoom(1, context.signal);
    expect((await clerk.txn({ compares })).succeeded).toBe(true);
    await (act === 'take' ? take() : touch(`${keys.stopping}w/1`));
    expect((await clerk.txn({ compares })).succeeded).toBe(false);
  },
);

test('a waiting job moves only to a lane that is still free', async () => {
  const { clerk, jobs, keys, touch } = await queueScene(newClerk());
  for (const data of [1, 2]) await jobs.add(data, { group: 'g' });
  const [entry] = (await clerk.range({ prefix: keys.lines })).entries;
  if (entry === undefined) throw new Error('no job waits');
  const moveTo = (lane: string) =>
    clerk.txn(changeLane(keys, { entry, job: jobOf(keys, entry) }, lane));
  await touch(keys.busy('taken'));
  expect((await moveTo('taken')).succeeded).toBe(false);
  expect((await moveTo('free')).succeeded).toBe(true);
});

test('a parent is not suspended if its child has just ended', async () => {
  const { context, keys, keysIn, take, touch } = await queueScene(newClerk());
  const conditions = [{ key: 'end', version: 0 }];
  const suspension = { fields: { waitsFor: ['child'] }, conditions, needsMark: false };
  await touch('end');
  await postpone(context, await take(), new Postponement(Date.now() + RATE.perMs, suspension));
  expect(await keysIn(keys.ready)).toHaveLength(1);
});

test('housekeeping spares a key that a new job has just taken', async () => {
  const { clerk, context, jobs, keys, keysIn } = await queueScene(newClerk());
  for (const key of ['doc', 'stale']) await clerk.put(keys.unique + key, encode({ jobId: 'gone' }));
  beforeTxn(clerk, () => jobs.add(1, { deduplication: { id: 'doc' } }));
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const own = { signal: stop.signal } as Parameters<typeof deleteStaleKeys>[1];
  const running = deleteStaleKeys({ ...context, clock }, own);
  clock.advance(MAINTENANCE_PAUSE_MS_MAX);
  await expect.poll(() => clock.timers, { interval: 1 }).toBe(1);
  stop.abort();
  await expect(running).rejects.toBe(stop.signal.reason);
  expect(await keysIn(keys.unique)).toEqual([`${keys.unique}doc`]);
});

test('a worker keeps the mark of a stopping run that was just renewed', async () => {
  const { clerk, context, keys, keysIn, touch } = await queueScene(newClerk());
  const [runs, mark] = [new StoppingRuns(context), `${keys.stopping}w/1`];
  await touch(mark);
  beforeTxn(clerk, () => touch(mark));
  await runs.release();
  expect(await keysIn(keys.stopping)).toEqual([mark]);
  await runs.release();
  expect(await keysIn(keys.stopping)).toEqual([]);
});

test("neither a retry's booking nor a refund erases a rival's use of the rate", async () => {
  const { clerk, context, keys } = await queueScene(newClerk());
  const book = () => new RateAccount(context, RATE).bookOne(context.signal);
  beforeTxn(clerk, book);
  await book();
  const entry = await clerk.getEntry(keys.rate);
  const takes = entry === null ? [] : rateOf(keys, entry).takes;
  expect(takes.reduce((sum, [, jobs]) => sum + jobs, 0)).toBe(2);
  const refund = new RateBudget(context, RATE, entry).refund(takes.map(([atMs]) => atMs));
  await book();
  expect((await clerk.txn(refund ?? {})).succeeded).toBe(false);
});
