import { expect, test } from 'vitest';
import { prefixRange } from '../api/index.ts';
import { utf8Bytes } from '../lib/index.ts';
import { beforeTxn, type QueueScene, queueScene, sharedMember } from '../recipes/testing/races.ts';
import { carryOutUndo, clerkStore, keysAt, planUndo } from '../undo/index.ts';
import { encode, orderOf } from './format/index.ts';
import { LARGE_JOBS_MAX } from './records/batches.ts';
import { recordError } from './run/failed-runs.ts';
import { addToFamily, type Family, groupRepair, type Relation } from './transitions/groups.ts';
import { KeyRepair } from './worker/key-repair.ts';

/* A rival writes between the reads and the write of an operator, a producer or a repair. */

const newClerk = sharedMember();
type Rival = (scene: QueueScene) => Promise<unknown>;

/** The key of a checkpoint of the ready job `a`. */
async function rowOf({ keys, keysIn }: QueueScene, section: 'steps' | 'retries', name: string) {
  const [key = ''] = await keysIn(keys.ready);
  return keys.checkpointsOf('a', orderOf(key), section) + name;
}

async function fail({ context, take }: QueueScene): Promise<void> {
  await recordError(context, await take(), new Error('down'), 'final');
}

test('a cancel finds a job that a worker has just taken', async () => {
  const { clerk, jobs, keys, keysIn, take } = await queueScene(newClerk());
  beforeTxn(clerk, take);
  expect(await jobs.cancel('a')).toBe(true);
  expect(await keysIn(keys.taken)).toEqual([]);
});

test('the history of a cancelled job has a step that has just committed', async () => {
  const scene = await queueScene(newClerk());
  const { clerk, jobs, keys } = scene;
  const key = await rowOf(scene, 'steps', 'last step');
  beforeTxn(clerk, () => clerk.put(key, encode({ atMs: Date.now(), value: 1 })));
  await jobs.cancel('a');
  expect(await clerk.get(`${keys.cancelled}a`)).toContain('last step');
});

test('pause and resume say whether they changed the queue', async () => {
  const { jobs } = await queueScene(newClerk());
  const outcomes = [await jobs.pause(), await jobs.pause(), await jobs.resume()];
  expect([...outcomes, await jobs.resume()]).toEqual([true, false, true, false]);
});

test.each([0, LARGE_JOBS_MAX + 1])(
  'a retry leaves nothing of a job with %i failed steps that was just discarded',
  async (steps) => {
    const scene = await queueScene(newClerk());
    const { clerk, jobs, keys, keysIn } = scene;
    const [prefix, value] = [await rowOf(scene, 'retries', ''), encode({ atMs: 1, attempts: 1 })];
    const success = Array.from({ length: steps }, (_, at) => ({ put: prefix + at, value }));
    await clerk.txn({ success });
    await fail(scene);
    beforeTxn(clerk, () => jobs.discard('a'));
    expect(await jobs.retry('a')).toBe(false);
    expect(await keysIn(keys.root)).toEqual([]);
  },
);

const reuseId: Rival = async ({ clerk, jobs, keys }) => {
  await clerk.delete(keys.id('a'));
  await jobs.add('second', { id: 'a' });
};

test.each<[string, Rival]>([
  ['has failed again', ({ keys, touch }) => touch(`${keys.failed}a`)],
  ['has just lost its id to a new one', reuseId],
])('a discard spares a job that %s', async (_, rival) => {
  const scene = await queueScene(newClerk());
  await fail(scene);
  beforeTxn(scene.clerk, () => rival(scene));
  expect(await scene.jobs.discard('a')).toBe(false);
});

test('a discard keeps the status of a newer job with the same id', async () => {
  const scene = await queueScene(newClerk());
  await fail(scene);
  await reuseId(scene);
  expect(await scene.jobs.discard('a')).toBe(true);
  expect(await scene.jobs.status('a')).toMatchObject({ state: 'pending' });
});

const complete: Rival = ({ clerk, keys }) =>
  clerk.put(keys.id('a'), encode({ state: 'done', attempts: 1, result: 1 }), { ttlMs: 3_600_000 });

test.each<[string, Rival]>([
  ['done', complete],
  ['duplicate', ({ jobs }) => jobs.send('a', 'e')],
])(
  "a send is refused as %s after a rival's write, also in a transaction",
  async (reason, rival) => {
    const alone = await queueScene(newClerk());
    beforeTxn(alone.clerk, () => rival(alone));
    expect(await alone.jobs.send('a', 'e')).toEqual({ sent: false, reason });
    const scene = await queueScene(newClerk());
    let runs = 0;
    const outcome = await scene.clerk.atomically(async (tx) => {
      const sent = await scene.jobs.send('a', 'e', true, { tx });
      if (++runs === 1) await rival(scene);
      return sent;
    });
    expect(outcome).toEqual({ sent: false, reason });
  },
);

test('an event reaches the job that has the id when it is stored', async () => {
  const { clerk, jobs } = await queueScene(newClerk());
  beforeTxn(clerk, () => jobs.cancel('a').then(() => jobs.add('second', { id: 'a' })));
  await jobs.send('a', 'e');
  expect(await jobs.send('a', 'e')).toEqual({ sent: false, reason: 'duplicate' });
});

test('a transaction does not add a job whose id a rival has taken', async () => {
  const { clerk, jobs } = await queueScene(newClerk());
  const outcome = await clerk.atomically(async (tx) => {
    const added = await jobs.add('own', { id: 'b', tx });
    await jobs.add('rival', { id: 'b' });
    return added;
  });
  expect(outcome.added).toBe(false);
  expect(await jobs.inspect('b')).toMatchObject({ data: 'rival' });
});

test.each(['mark', 'line'])('a group whose %s exists lets a new job wait', async (kept) => {
  const { clerk, jobs, keys, keysIn } = await queueScene(newClerk());
  await jobs.add(1, { group: 'g' });
  if (kept === 'line') {
    await jobs.add(2, { group: 'g' });
    await clerk.delete(keys.busy('g'));
  }
  await jobs.add(3, { group: 'g' });
  expect(await keysIn(keys.ready)).toHaveLength(2);
});

test("the end of a group's job makes the next one ready", async () => {
  const { jobs, keys, keysIn } = await queueScene(newClerk());
  for (const id of ['b', 'c']) await jobs.add(1, { id, group: 'g' });
  await jobs.cancel('b');
  expect(await keysIn(keys.ready)).toHaveLength(2);
});

const [MARK, FIRST, READY] = ['busy/g', 'line/g/1', 'ready/2'];
const ROLES: Record<string, Relation> = {
  [MARK]: 'claim',
  [FIRST]: 'dependent',
  [READY]: 'holder',
};

test.each([
  [[MARK], MARK],
  [[MARK], FIRST],
  [[MARK, FIRST], MARK],
  [[MARK, FIRST], FIRST],
  [[MARK, FIRST, READY], FIRST],
  [[MARK, FIRST, READY], READY],
])('the repair of a group with %j is void after a write to %s', async (present, changed) => {
  const { clerk, keys, touch } = await queueScene(newClerk());
  const families = new Map<string, Family>();
  for (const name of present) {
    const key = keys.root + name;
    const { revision: modRevision } = await clerk.put(key, '');
    addToFamily(families, MARK, ROLES[name] as Relation, { key, modRevision });
  }
  const { compares = [] } = groupRepair(keys, keys.busy('g'), families.get(MARK) as Family) ?? {};
  expect((await clerk.txn({ compares })).succeeded).toBe(true);
  await touch(keys.root + changed);
  expect((await clerk.txn({ compares })).succeeded).toBe(false);
});

test.each([
  ['id/', 'ready/'],
  ['id/', 'id/'],
  ['ready/', 'id/'],
  ['id/ ready/', 'id/'],
  ['id/ ready/', 'checkpoint/'],
])('the repair after a loss of %s is void after a write to %s', async (lost, changed) => {
  const scene = await queueScene(newClerk());
  const { clerk, context, keys, keysIn } = scene;
  await clerk.put(await rowOf(scene, 'steps', 's'), encode({ atMs: 1 }));
  const [key = ''] = await keysIn(keys.root + changed);
  const value = (await clerk.get(key)) ?? '';
  for (const folder of lost.split(' ')) await clerk.delete({ prefix: keys.root + folder });
  let changedAt = 0;
  beforeTxn(clerk, async () => {
    changedAt = (await clerk.put(key, value)).revision;
  });
  // Checkpoints are deleted only by the second search.
  const keyRepair = new KeyRepair(context);
  while (changedAt === 0 && (await keysIn(keys.checkpoints)).length > 0)
    await keyRepair.runIfSmall();
  expect(await scene.revision()).toBe(changedAt);
});

test('an undo does not bring back a job whose id was used since its plan', async () => {
  const scene = await queueScene(newClerk());
  const { clerk, jobs, keys, keysIn } = scene;
  const [store, revision] = [clerkStore(clerk), await scene.revision()];
  await clerk.delete({ prefix: keys.root });
  const range = prefixRange(utf8Bytes(keys.root));
  const plan = await planUndo({ store, range, old: keysAt(store, revision), deleteNew: false });
  expect(plan.losses.jobs.size).toBe(1);
  await jobs.add('second', { id: 'a' });
  expect(await carryOutUndo(plan)).toMatchObject({ written: 0, failure: null });
  expect(await keysIn(keys.ready)).toHaveLength(1);
});
