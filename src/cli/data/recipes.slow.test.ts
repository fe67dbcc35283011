import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { start } from '../../../test/recipes/queue-suite.ts';
import { prefixRange } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import { type JobHandler, once, queue } from '../../recipes/index.ts';
import { clerkStore, planUndo } from '../../undo/index.ts';
import { openCluster } from './testing/cluster.ts';

/** Works until the condition holds. Each job appends its id to a key of its group. */
async function pay(clerk: Clerk, concurrency: number, stopsAt: (id: string) => boolean) {
  const stop = new AbortController();
  await queue(clerk, 'pay').work(
    ({ id, group }, { tx }) => {
      tx.append(`paid/${group}`, id);
      if (stopsAt(id)) stop.abort();
    },
    { concurrency, signal: stop.signal },
  );
}

test('after an undo of any deletion in a queue, each job commits once, in order', async () => {
  const { clerk: root, quorate } = await openCluster();
  const parts = fc.subarray(['busy/', 'id/', 'later/', 'line/', 'ready/', ''], { minLength: 1 });
  let shops = 0;
  const property = fc.property(parts, fc.boolean(), async (deleted, goesOn) => {
    const namespace = `shop${shops++}:`;
    const clerk = root.within(namespace);
    const jobs = queue(clerk, 'pay');
    const add = async (ids: string, group: string): Promise<void> => {
      for (const id of ids) await jobs.add('x'.repeat(600), { id, group });
    };
    await add('1234', 'a/%');
    const { revision } = await clerk.put('k', '');
    await pay(clerk, 1, (id) => id === '2');
    await add('5', 'a/%');
    await add('x', 'b');
    await jobs.add(null, { delayMs: 3_600_000 });
    for (const part of deleted) await clerk.delete({ prefix: `queue/pay/${part}` });
    if (goesOn) await add('67', 'a/%');
    const line = `undo ${namespace}queue/ --prefix --rev ${revision} --delete-new --yes`;
    const [undo] = await Promise.all([quorate(line), add(goesOn ? '8' : '', 'a/%')]);
    expect(undo).toMatchObject({ code: 0, err: '' });
    if (!goesOn) await add('678', 'a/%');
    expect(await jobs.counts()).toMatchObject({ ready: 2, waiting: 5, delayed: 1 });
    for (const id of '15') expect((await jobs.add(null, { id })).added).toBe(false);
    await pay(clerk, 4, (id) => id === '8');
    expect(await clerk.getMany(['paid/a/%', 'paid/b'])).toEqual(['12345678', 'x']);
    expect((await quorate(line)).out).toContain('nothing to change');
  });
  await fc.assert(property, {
    numRuns: 12,
    examples: [
      [['busy/'], true],
      [[''], true],
      [['ready/'], false],
    ],
    endOnFailure: true,
  });
});

test('undo and import bring back steps, data and a pause, but no cancelled job', async () => {
  const { clerk, quorate } = await openCluster();
  const jobs = queue(clerk, 'pay');
  for (const id of ['cancelled', 'a/b']) await jobs.add('x'.repeat(5_000), { id });
  const stop = new AbortController();
  await jobs.work(
    async ({ id }, { step, sleep }) => {
      await step('charge', () => id);
      if (id === 'a/b') stop.abort();
      await sleep('night', 3_600_000);
    },
    { signal: stop.signal, leaseTtlMs: 60_000 },
  );
  await jobs.pause();
  const { revision } = await clerk.put('k', '');
  await jobs.cancel('cancelled');
  await clerk.delete({ prefix: 'queue/pay/cancelled/' });
  // The marks of suspensions belong to the worker, and the next one deletes them.
  const stored = async (from: Clerk) =>
    (await from.range({ prefix: 'queue/' })).entries
      .filter(({ key }) => !key.includes('/control/suspended/'))
      .map(({ key, value }) => [key, value]);
  const before = await stored(clerk);
  expect(before).toHaveLength(6);
  for (const [deleted, undone] of [
    [[''], ''],
    [['checkpoint/'], 'checkpoint/'],
    // A worker heals the queue before the undo.
    [['later/', 'id/', 'checkpoint/'], 'later/'],
  ] as const) {
    for (const part of deleted) await clerk.delete({ prefix: `queue/pay/${part}` });
    await quorate(`undo queue/pay/${undone} --prefix --rev ${revision} --yes`);
    expect(await stored(clerk)).toEqual(before);
  }
  const { out } = await quorate('export queue/ --format jsonl');
  await quorate('import - skipped/queue/ --format jsonl --recipes skip', out);
  await quorate('import - copy/queue/ --format jsonl', out);
  expect(await stored(clerk.within('skipped/'))).toEqual([]);
  expect(await stored(clerk.within('copy/'))).toEqual(before);
});

test('undo and import bring back an event that no worker saw, but no retried failure', async () => {
  const { clerk, quorate } = await openCluster();
  const jobs = queue(clerk, 'pay');
  const handler: JobHandler = async ({ id, run }, { step, waitFor }) => {
    await step('charge', ({ tx }) =>
      id === 'retried' && run === 1 ? Promise.reject(503) : tx.increment('charges'),
    );
    return await waitFor('paid');
  };
  const ids = ['retried', 'alone', 'grouped'];
  for (const id of ids) await jobs.add(1, { id, ...(id === 'grouped' && { group: 'g' }) });
  const stop = start(jobs, handler, { attempts: 1 });
  await expect.poll(() => jobs.counts()).toMatchObject({ failed: 1, delayed: 2 });
  await stop();
  const { revision } = await clerk.put('k', '');
  for (const id of ids) await jobs.send(id, 'paid', id);
  await jobs.retry('retried');
  await quorate(
    'import - copy/queue/ --format jsonl',
    (await quorate('export queue/ --format jsonl')).out,
  );
  await clerk.delete({ prefix: 'queue/' });
  await quorate(`undo queue/ --prefix --rev ${revision} --yes`);
  for (const each of [jobs, queue(clerk.within('copy/'), 'pay')]) {
    start(each, handler);
    expect(await Promise.all(ids.map((id) => each.result(id)))).toEqual(ids);
  }
  expect(await clerk.getMany(['charges', 'copy/charges'])).toEqual(['3', '1']);
});

test('answers of `once` return, also newer ones, and a schedule does not go back', async () => {
  const { clerk, quorate } = await openCluster();
  let charges = 0;
  const order = (id: string) => once(clerk, id, () => ++charges);
  await order('old');
  const { revision } = await clerk.put('schedule/s/last', new Date(0).toISOString());
  await clerk.put('schedule/s/last', new Date(9).toISOString());
  await order('new');
  expect((await quorate('del once/ --prefix')).err).toContain('runs its work again');
  expect((await quorate(`undo '' --prefix --rev ${revision} --yes`)).out).toContain('Changed 2');
  expect([await order('old'), await order('new')]).toEqual([1, 2]);
  expect(await clerk.ttl('once/old')).toBeLessThan(Infinity);
  expect(await clerk.get('schedule/s/last')).toBe(new Date(9).toISOString());
});

test('neither a file nor a backup brings a finished job back unasked', async () => {
  const { clerk, quorate } = await openCluster();
  const jobs = queue(clerk, 'pay');
  await jobs.add(null);
  const { revision } = await clerk.put('queue/mine/ready/1', 'not a job');
  const file = (await quorate("export ''")).out;
  expect((await quorate('import - copy/', file)).code).toBe(0);
  await pay(clerk, 1, () => true);
  await clerk.delete('queue/mine/ready/1');
  expect(await quorate('import -', file)).toMatchObject({
    code: 1,
    err: expect.stringContaining('--recipes'),
  });
  expect((await quorate('import - --recipes skip', file)).out).toContain(
    'Created 1 key, updated 0',
  );
  const [store, range] = [clerkStore(clerk), prefixRange(Buffer.from('queue/'))];
  const request = { store, range, old: () => store.scan(range, revision), deleteNew: false };
  await expect(planUndo(request)).rejects.toThrow('--recipes skip');
  expect((await planUndo({ ...request, recipes: 'skip' })).transactions).toBe(0);
  await quorate(`undo queue/ --prefix --rev ${revision} --recipes raw --yes`);
  expect((await jobs.counts()).ready).toBe(1);
});

test('imported jobs keep their places before new ones, also after a second move', async () => {
  let from = await openCluster();
  for (let at = 0; at < 50; at++) await from.clerk.put('visits', `${at}`);
  await queue(from.clerk, 'pay').add(null, { id: 'a', group: 'ann' });
  await queue(from.clerk, 'pay').add(null, { id: 'b', group: 'ann' });
  for (const id of ['c', 'd']) {
    const to = await openCluster();
    const { out: input } = await from.quorate('export queue/');
    // The second import finds all done.
    for (const said of [/Created [1-9]/, /Created 0 keys, updated 0/])
      expect((await to.quorate('import -', input)).out).toMatch(said);
    await queue(to.clerk, 'pay').add(null, { id, group: 'ann' });
    from = to;
  }
  let ran = 0;
  await pay(from.clerk, 1, () => ++ran === 4);
  expect(await from.clerk.get('paid/ann')).toBe('abcd');
});
