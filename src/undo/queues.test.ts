import { expect, test } from 'vitest';
import { prefixRange } from '../api/index.ts';
import { utf8Bytes } from '../lib/index.ts';
import { queue } from '../recipes/index.ts';
import { testMember } from '../server/calls/testing/member.ts';
import { carryOutUndo, clerkStore, keysAt, planUndo } from './index.ts';

async function scene() {
  const clerk = await (await testMember()).clerk();
  const store = clerkStore(clerk);
  /** Deletes all queues, and returns a function that plans the undo of that. */
  const deleteAll = async () => {
    const old = keysAt(store, (await clerk.delete({ prefix: 'queue/' })).revision - 1);
    const range = prefixRange(utf8Bytes('queue/'));
    return () => planUndo({ store, range, old, deleteNew: false });
  };
  return { clerk, store, jobs: queue(clerk, 'q'), deleteAll };
}

test('two undos with the same plan bring each job back once', async () => {
  const { jobs, deleteAll } = await scene();
  await jobs.add(null);
  const plan = await (await deleteAll())();
  await jobs.add(null);
  await Promise.all([carryOutUndo(plan), carryOutUndo(plan)]);
  expect([plan.jobs, (await jobs.counts()).ready]).toEqual([1, 2]);
});

test('an undo leaves no owner key if a compaction has taken the jobs', async () => {
  const { store, jobs, deleteAll } = await scene();
  await jobs.add(null);
  const plan = await (await deleteAll())();
  await store.run({ type: 'compact', revision: plan.plannedRevision });
  const outcome = await carryOutUndo({ ...plan, old: () => [] });
  expect(outcome.failure).toMatchObject({ code: 'COMPACTED' });
  expect((await jobs.counts()).ready).toBe(0);
});

test('the keys of an unconverted queue do not return once it was used again', async () => {
  const { clerk, jobs, deleteAll } = await scene();
  await clerk.put('queue/q/ready/1', '{"v":1,"id":"a"}');
  const plan = await deleteAll();
  expect((await plan()).counts.restore).toBe(1);
  await jobs.add(null);
  await expect(plan()).rejects.toThrow('--recipes raw');
});
