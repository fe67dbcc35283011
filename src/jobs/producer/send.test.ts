import { expect, test } from 'vitest';
import { KvError } from '../../api/index.ts';
import { beforeTxn, queueScene, sharedMember } from '../../recipes/testing/races.ts';
import { NEVER_MS, type StoredJob } from '../format/index.ts';
import { write } from '../run/context.ts';
import { suspend } from '../transitions/moves.ts';

/* `send` wakes a job in the commit of its event, or leaves a notice for the workers. */

const newClerk = sharedMember();

/** The job `a` waits for the event `paid`, and a registered worker does nothing. */
async function waiting(fields: Partial<StoredJob> = {}) {
  const scene = await queueScene(newClerk());
  const { clerk, keys, context, jobs, keysIn } = scene;
  await clerk.put(`${keys.workers}w`, '{}');
  const { entry, job } = await scene.take();
  const place = { entry, job: { ...job, ...fields } };
  await write(context, suspend(keys, place, { dueMs: NEVER_MS, waitsFor: ['paid'] }, Date.now()));
  async function send(name = 'paid'): Promise<[string | undefined, number]> {
    expect(await jobs.send('a', name)).toEqual({ sent: true, reason: null });
    return [(await jobs.inspect('a'))?.state, (await keysIn(keys.notices)).length];
  }
  return { ...scene, send };
}

test('an awaited event makes its job ready, and another one does not', async () => {
  expect(await (await waiting()).send()).toEqual(['ready', 0]);
  expect(await (await waiting()).send('other')).toEqual(['delayed', 1]);
});

test('without a worker, the job stays delayed and due', async () => {
  const { clerk, keys, jobs, send } = await waiting();
  await clerk.delete(`${keys.workers}w`);
  expect(await send()).toEqual(['delayed', 1]);
  expect(await jobs.counts()).toMatchObject({ ready: 0, delayed: 1 });
});

test('an event leaves a notice if its job has moved since the reads', async () => {
  const { clerk, jobs, send } = await waiting();
  beforeTxn(clerk, () => jobs.reschedule('a', 3_600_000));
  expect(await send()).toEqual(['delayed', 1]);
});

test('a sender leaves a large job to the workers', async () => {
  const { send } = await waiting({ data: 'x'.repeat(20_000) });
  expect(await send()).toEqual(['delayed', 1]);
});

test.each(['PERMISSION_DENIED', 'TOO_LARGE', 'NO_SPACE'] as const)(
  'an event is sent alone if the move of its job meets %s',
  async (code) => {
    const { clerk, send } = await waiting();
    beforeTxn(clerk, () => Promise.reject(new KvError(code, 'refused')));
    expect(await send()).toEqual(['delayed', 1]);
  },
);

test('an event is sent although its job is unreadable', async () => {
  const { clerk, keys, jobs, keysIn } = await waiting();
  for (const key of await keysIn(keys.later)) await clerk.put(key, 'edited');
  expect((await jobs.send('a', 'paid')).sent).toBe(true);
});
