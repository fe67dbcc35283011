import { expect, test, vi } from 'vitest';
import { beforeTxn, queueScene, sharedMember } from '../../recipes/testing/races.ts';
import { fanOutKeys } from '../format/index.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { eventOf } from '../records/parents.ts';
import { type Call, CheckpointStore } from './checkpoint-store.ts';
import { checkGroup } from './child-groups.ts';
import { FanOutLog } from './fan-out-log.ts';
import { IdleMark } from './idle-mark.ts';
import { IdleRun } from './idle-run.ts';

/* The conditions and bounds of a parent's writes. */

const newClerk = sharedMember();

async function parentScene() {
  const scene = await queueScene(newClerk());
  const call = {
    context: scene.context,
    taken: await scene.take(),
    takenRows: null,
    stop: new AbortController(),
    checkFence: vi.fn(async () => {}),
    slot: { lendIdle: () => true, reclaim: () => null },
    stalls: { count() {} },
    activity: {},
    restartTimer() {},
  } as unknown as Call;
  return { ...scene, call };
}

test('a run that has lost its job shows no delay, and learns of the loss', async () => {
  const { call, lose } = await parentScene();
  const [mark, onFailure] = [new IdleMark(call), vi.fn()];
  await lose(call.taken);
  mark.put({ dueMs: 1 }, onFailure);
  await mark.remove();
  expect(onFailure).toHaveBeenCalledOnce();
  expect(call.checkFence).toHaveBeenCalledOnce();
});

test('an idle run goes on only when its job no longer counts as delayed', async () => {
  const { call, keys, keysIn } = await parentScene();
  const idle = new IdleRun(call);
  idle.noteItems({ count: 100_000, characters: 0 });
  idle.noteProgress();
  expect(idle.keep(true, 0)).toBe(true);
  idle.showAsDelayed({ dueMs: 1 });
  await expect.poll(() => keysIn(keys.idle), { interval: 1 }).toHaveLength(1);
  await idle.end();
  expect(await keysIn(keys.idle)).toEqual([]);
});

test("a fan-out keeps a child's result that has just replaced its failure", async () => {
  const { call, clerk, keys } = await parentScene();
  const own = fanOutKeys(keys, { id: 'a', order: call.taken.order }, 'all');
  const store = new CheckpointStore(call);
  await store.loaded;
  const start = { atMs: 1, queue: 'q', idStem: 'c', digest: '', total: 1, next: 1 };
  const ends = { done: 0, failed: 0, bytes: 0, pages: 0, ends: [] };
  const log = new FanOutLog(call, store, own, { ...start, ...ends, pending: [[0, 0]] });
  await clerk.put(`${own.events}0`, eventOf({ code: 'JOB_FAILED', message: 'down' }));
  beforeTxn(clerk, () => clerk.put(`${own.events}0`, eventOf({ json: '7' })));
  await log.collect();
  expect(log.state.ends).toEqual([{ index: 0, value: 7 }]);
});

test('a job has a bounded number of calls of child', async () => {
  const store = new CheckpointStore((await parentScene()).call);
  await store.loaded;
  for (let at = 0; at < QUEUE_LIMITS.childCallsMax; at++) store.noteChild(String(at));
  expect(() => store.noteChild('one more')).toThrow('use fanOut');
});

test('a child cannot enter the group that its parent blocks', async () => {
  const { call } = await parentScene();
  const parent = { ...call, taken: { ...call.taken, job: { ...call.taken.job, group: 'g' } } };
  checkGroup(parent, 'child', { group: 'other' });
  expect(() => checkGroup(parent, 'child', { group: 'g' })).toThrow('would wait for ever');
});
