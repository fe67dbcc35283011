import { expect, onTestFinished, test, vi } from 'vitest';
import { batch, once, queue, semaphore, whileLeader, withLock } from '../../recipes/index.ts';
import { BatchWorld, upTo } from '../../recipes/testing/batch-world.ts';
import type { Clerk, KvError } from '../index.ts';

type Write = (clerk: Clerk) => Promise<unknown>;

/** `breakLock` deletes a lock's keys, and its holder does not hear of that. */
async function scene(options = {}) {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  const world = new BatchWorld();
  const [clerk, other] = [await world.clerk(options), await world.clerk()];
  world.put('k', '1');
  const breakLock = (name = 'lock') => other.delete({ prefix: `${name}/` });
  return { world, clerk, other, breakLock, stored: () => world.run(other.getEntry('k')) };
}

const PUT = { put: 'k', value: '2' };
const WRITES = Object.entries<Write>({
  put: (clerk) => clerk.put('k', '2', { prevKv: true }),
  append: (clerk) => clerk.append('k', '2'),
  delete: (clerk) => clerk.delete('k'),
  increment: (clerk) => clerk.increment('k'),
  compareAndSet: (clerk) => clerk.compareAndSet('k', '1', '2'),
  'failure of a txn': (clerk) =>
    clerk.txn({ compares: [{ key: 'k', value: '0' }], failure: [PUT] }),
  update: (clerk) => clerk.update('k', () => '2'),
  'delete of a view': (clerk) =>
    clerk.within('k').within('', { as: 'json' }).delete({ prefix: '' }),
  once: (clerk) => once(clerk, 'once', ({ tx }) => tx.put('k', '2')),
  batch: (clerk) => batch(clerk, 'b', [1], (_, tx) => tx.put('k', '2')),
  'transaction of 200 reads': (clerk) =>
    clerk.atomically(async (tx) => {
      await Promise.all(upTo(200).map((at) => tx.get(`read/${at}`)));
      tx.put('k', '2');
    }),
});

test.each(WRITES)('a %s under a lock has the result that it has without one', async (_, write) => {
  const resultOf = async (around: (clerk: Clerk) => Promise<unknown>): Promise<string> => {
    const { world, clerk, stored } = await scene();
    const all = [await world.run(around(clerk)), (await stored())?.value];
    return JSON.stringify(all, (name, value) =>
      /^(seq|revision)$/.test(name) ? typeof value : value,
    );
  };
  const locked = await resultOf((clerk) => withLock(clerk, 'lock', () => write(clerk)));
  expect(locked).toBe(await resultOf(write));
});

test.each(WRITES)('a %s fails if its lock is lost unnoticed', async (_, write) => {
  const { world, clerk, breakLock, stored } = await scene();
  const work = () => breakLock().then(() => write(clerk));
  const error = await world.refusal(withLock(clerk, 'lock', work));
  expect([error.code, error.outcome]).toEqual(['LEASE_LOST', 'notApplied']);
  expect((await stored())?.version).toBe(1);
});

test('a permit and a leadership fence their work too', async () => {
  const { world, clerk, breakLock, stored } = await scene();
  const codes: string[] = [];
  const work = (name: string) => async () => {
    if (codes.length === 2) return;
    await breakLock(name);
    await clerk.put('k', '2').catch(({ code }: KvError) => codes.push(code));
  };
  await world.run(semaphore(clerk, 's', work('semaphore'), { permits: 2 }));
  await world.run(whileLeader(clerk, 'leader', work('leader')));
  expect([codes, (await stored())?.version]).toEqual([['LEASE_LOST', 'LEASE_LOST'], 1]);
});

test.each(['ns/outer', 'inner'])('a write in two locks needs the lock %s', async (lost) => {
  const { world, clerk, breakLock, stored } = await scene();
  const nested = withLock(clerk.within('ns/'), 'outer', () =>
    withLock(clerk, 'inner', async ({ atomically }) => {
      await atomically((tx) => tx.put('k', 'held'));
      await breakLock(lost);
      await atomically((tx) => tx.put('k', 'stale'));
    }),
  );
  expect(await world.refusal(nested)).toMatchObject({ code: 'LEASE_LOST', outcome: 'unknown' });
  expect((await stored())?.value).toBe('held');
});

test('a transaction with the condition of its lock gets its own answer', async () => {
  const { world, clerk, breakLock } = await scene();
  const ended = withLock(clerk, 'lock', async ({ condition }) => {
    await breakLock();
    return await clerk.txn({ compares: [condition], success: [PUT] });
  });
  expect((await world.run(ended)).succeeded).toBe(false);
});

test.each([
  [false, 'stored'],
  [true, 'LEASE_LOST'],
])('a branch that outlives its work (lost: %s) ends as %s', async (isLost, end) => {
  const { world, clerk, breakLock } = await scene();
  const later = Promise.withResolvers<void>();
  const work = async () => {
    const branch = later.promise
      .then(() => clerk.put('k', '2'))
      .then(
        () => 'stored',
        ({ code }) => code,
      );
    if (isLost) await breakLock().then(() => clerk.put('other', '').catch(String));
    return { branch };
  };
  const { branch } = await world.run(withLock(clerk, 'lock', work));
  later.resolve();
  expect(await world.run(branch)).toBe(end);
});

test('other clerks, other callers, inner locks and a worker stay free after a loss', async () => {
  const { world, clerk, other, breakLock } = await scene();
  const [jobs, stop, isLost] = [
    queue(clerk, 'q'),
    new AbortController(),
    Promise.withResolvers<void>(),
  ];
  const beside = isLost.promise.then(() => clerk.increment('n'));
  const work = async (): Promise<void> => {
    const worker = jobs.work(async () => void (await clerk.increment('n')), {
      signal: stop.signal,
    });
    await breakLock();
    await expect(clerk.increment('n')).rejects.toThrow('has lost the lock "lock"');
    isLost.resolve();
    await Promise.all([beside, other.increment('n'), withLock(clerk, 'inner', () => {})]);
    await queue(other, 'q').add('', { id: 'a' });
    await jobs.result('a');
    stop.abort();
    await worker;
  };
  await world.run(withLock(clerk, 'lock', work));
  expect(await world.run(other.get('n'))).toBe('3');
  expect((await world.run(other.range({ prefix: 'inner/' }))).count).toBe(0);
});

test.each([{}, { deduplication: { id: 'd', replace: true } }])(
  'an add with %j needs its own lock, and no other',
  async (options) => {
    const { world, clerk, breakLock } = await scene();
    const [jobs, isLost] = [queue(clerk, 'q'), Promise.withResolvers<void>()];
    const add = () =>
      jobs.add('', options).then(
        () => 'ran',
        ({ code }) => code,
      );
    const beside = isLost.promise.then(add);
    const work = async (): Promise<string[]> => {
      const held = await add();
      await breakLock();
      isLost.resolve();
      return [held, await add(), await beside];
    };
    expect(await world.run(withLock(clerk, 'lock', work))).toEqual(['ran', 'LEASE_LOST', 'ran']);
  },
);

test('resolve does not take a failed fence for the write', async () => {
  const { world, clerk, breakLock } = await scene();
  const work = async (): Promise<string> => {
    await breakLock();
    world.cluster.fate = () => 'mute';
    const error = await clerk.put('k', '2', { timeoutMs: 50 }).catch((thrown) => thrown);
    world.cluster.fate = () => 'serve';
    return (await clerk.resolve(error)).state;
  };
  expect(await world.run(withLock(clerk, 'lock', work))).toBe('refused');
});

test('a new seq is refused under the lock of its own clerk', async () => {
  const { world, clerk } = await scene({ session: 's' });
  const error = await world.refusal(withLock(clerk, 'lock', () => clerk.put('k', '2', { seq: 3 })));
  expect(error.message).toContain('lock with another clerk');
});

test.each([
  { loss: 'before', hasWrites: true, runs: [0, 1] },
  { loss: 'during', hasWrites: false, runs: [1, 1] },
  { loss: 'during', hasWrites: true, runs: [1, 2] },
])('once and its retry run $runs times after a loss $loss the work', async (row) => {
  const { world, clerk, breakLock, stored } = await scene();
  let runs = 0;
  const pay = (between?: () => Promise<unknown>) =>
    once(clerk, 'pay', async ({ tx }) => {
      runs++;
      await between?.();
      if (row.hasWrites) tx.increment('k');
    });
  const work = () => (row.loss === 'before' ? breakLock().then(() => pay()) : pay(breakLock));
  const end = await world.run(withLock(clerk, 'lock', work).catch(({ code }: KvError) => code));
  const first = runs;
  await world.run(withLock(clerk, 'lock', () => pay()));
  expect([first, runs]).toEqual(row.runs);
  expect([end, (await stored())?.value]).toEqual(
    row.hasWrites ? ['LEASE_LOST', '2'] : [undefined, '1'],
  );
});

test.each([
  ['has ended', 'stored'],
  ['still runs', 'LEASE_LOST'],
])('a new hold that lost work has begun, which %s, ends as %s', async (state, end) => {
  const { world, clerk, breakLock } = await scene();
  const later = Promise.withResolvers<void>();
  const turn = () => withLock(clerk, 'lock', () => clerk.put('k', '2').then(() => 'stored'));
  const work = async () => {
    const next = later.promise.then(turn).catch(({ code }: KvError) => code);
    await breakLock().then(() => clerk.put('other', '').catch(String));
    if (state === 'still runs') await Promise.all([later.resolve(), next]);
    return { next };
  };
  const { next } = await world.run(withLock(clerk, 'lock', work));
  later.resolve();
  expect(await world.run(next)).toBe(end);
});

test('the listeners of a map that lost work has opened may write', async () => {
  const { world, clerk, other, breakLock } = await scene();
  const work = async () => {
    const opened = await clerk.follow('flag');
    await breakLock();
    await expect(clerk.put('k', '2')).rejects.toThrow('has lost');
    return opened;
  };
  const map = await world.run(withLock(clerk, 'lock', work));
  const written = new Promise((resolve) => map.on('change', () => resolve(clerk.increment('k'))));
  expect(await world.run(other.put('flag', '').then(() => written))).toMatchObject({ value: 2 });
  await map.close();
});

test.each([
  [true, 'LEASE_LOST'],
  [false, 'ran'],
])(
  'if the work that has added a listener loses its lock: %s, its write: %s',
  async (loses, end) => {
    const { world, clerk, other, breakLock } = await scene();
    const map = await world.run(clerk.follow('flag'));
    const ends = Promise.withResolvers<string>();
    const write = () => clerk.increment('k').then(() => 'ran');
    const removed = (): void => ends.resolve('removed');
    const work = async (): Promise<void> => {
      map.on('change', removed).off('change', removed);
      map.on('change', () => write().then(ends.resolve, ({ code }) => ends.resolve(code)));
      if (loses) await breakLock();
    };
    await world.run(withLock(clerk, 'lock', work));
    expect(await world.run(other.put('flag', '').then(() => ends.promise))).toBe(end);
    await map.close();
  },
);

test('a transaction that is too large only with its fence names the lock', async () => {
  const { world, clerk } = await scene();
  const compares = upTo(128).map((at) => ({ key: `read/${at}`, version: 0 }));
  const write = () => clerk.txn({ compares, success: [PUT] });
  expect((await world.run(write())).succeeded).toBe(true);
  const { message } = await world.refusal(withLock(clerk, 'lock', write));
  expect(message).toMatch(/at most 128 conditions.* of the lock "lock"/);
});
