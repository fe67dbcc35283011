import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Held, queue, whileLeader, withLock } from '../../recipes/index.ts';
import { BatchWorld } from '../../recipes/testing/batch-world.ts';
import type { Clerk, KvError } from '../index.ts';

const REFUSED = expect.stringMatching(/has lost the .*open shared connections outside the work/);

/** A hold whose work runs until `end`. `inside` runs code as a socket that the work has opened. */
interface Term {
  readonly held: Held;
  readonly inside: ReturnType<typeof AsyncLocalStorage.snapshot>;
  end(): Promise<void>;
}

async function scene() {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  const world = new BatchWorld();
  const [clerk, other] = [await world.clerk(), await world.clerk()];
  const begin = (holder = clerk, name = 'lead', recipe = whileLeader): Promise<Term> =>
    world.run(
      new Promise<Term>((resolve) => {
        const [done, stop] = [Promise.withResolvers<void>(), new AbortController()];
        const work = (held: Held<never>): Promise<void> => {
          resolve({ held, inside: AsyncLocalStorage.snapshot(), end });
          return done.promise;
        };
        const call = recipe(holder as Clerk<never>, name, work, { signal: stop.signal });
        async function end(): Promise<void> {
          done.resolve();
          stop.abort();
          await world.run(call);
        }
      }),
    );
  const endOf = (write: Promise<unknown>): Promise<string> =>
    world.run(write.then(() => 'stored').catch(({ message }: KvError) => message));
  const put = ({ inside }: Pick<Term, 'inside'>) => endOf(inside(() => clerk.put('k', '')));
  const depose = () => world.run(other.delete({ prefix: 'lead/' }));
  const lose = async (term: Term): Promise<Term> => {
    await depose();
    expect(await put(term)).toContain('has lost the');
    return term;
  };
  const lostTerm = async (recipe = whileLeader): Promise<Term> => {
    const term = await lose(await begin(clerk, 'lead', recipe));
    await term.end();
    return term;
  };
  return { world, clerk, other, begin, endOf, put, depose, lose, lostTerm };
}

test('a socket of a lost term writes only while the clerk leads again', async () => {
  const { world, begin, put, depose, lostTerm } = await scene();
  const first = await lostTerm();
  await world.clock.advanceAsync(60_000);
  expect(await put(first)).toEqual(REFUSED);
  const second = await begin();
  expect(await put(first)).toBe('stored');
  // Only the store knows of this loss.
  await depose();
  expect(await put(first)).toContain('has lost the leadership');
  await second.end();
  const third = await begin();
  expect([await put(first), await put(second)]).toEqual(['stored', 'stored']);
  await third.end();
  expect(await put(first)).toEqual(REFUSED);
});

test("it may use recipes and the new term's atomically, but not the lost term's", async () => {
  const { clerk, begin, endOf, lostTerm } = await scene();
  const [first, second] = [await lostTerm(), await begin()];
  const writes: (() => Promise<unknown>)[] = [
    () => second.held.atomically((tx) => tx.put('k', '')),
    () => queue(clerk, 'q').add(''),
    () => withLock(clerk, 'inner', () => clerk.put('k', '')),
  ];
  for (const write of writes) expect(await endOf(first.inside(write))).toBe('stored');
  const stale = first.inside(() => first.held.atomically((tx) => tx.put('k', '')));
  expect(await endOf(stale)).not.toBe('stored');
  await second.end();
});

test('a lock that such a socket takes is also tied to the new term', async () => {
  const { clerk, other, begin, endOf, lostTerm } = await scene();
  const [first, second] = [await lostTerm(), await begin()];
  const work = () => other.delete({ prefix: 'lead/' }).then(() => clerk.put('k', ''));
  expect(await endOf(first.inside(() => withLock(clerk, 'inner', work)))).toContain('has lost');
  await second.end();
});

test('the release of the new term does not free a listener of the lost one', async () => {
  const { world, clerk, other, begin, put, lostTerm } = await scene();
  const map = await world.run(clerk.follow('flag'));
  const [first, second] = [await lostTerm(), await begin()];
  const heard = new Promise<Term['inside']>((resolve) =>
    first.inside(() => map.on('change', () => resolve(AsyncLocalStorage.snapshot()))),
  );
  await second.end();
  const inside = await world.run(other.put('flag', '').then(() => heard));
  expect(await put({ inside })).toEqual(REFUSED);
  await map.close();
});

test('lost work that still runs gets nothing from a new term, nor ends it', async () => {
  const { begin, put, lose } = await scene();
  const first = await lose(await begin());
  const second = await begin();
  expect(await put(first)).toMatch(/has lost the leadership of "lead", not applied$/);
  await first.end();
  expect(await put(first)).toBe('stored');
  await second.end();
});

test('no other clerk, election or lock stands in for a lost term', async () => {
  const { clerk, other, begin, put, lostTerm } = await scene();
  const first = await lostTerm();
  for (const hold of [
    () => begin(other),
    () => begin(clerk, 'else'),
    () => begin(clerk.within('else/')),
    () => begin(clerk, 'lead', withLock as typeof whileLeader),
  ]) {
    const term = await hold();
    expect(await put(first)).toEqual(REFUSED);
    await term.end();
  }
});

test('nothing stands in for a lost lock', async () => {
  const { clerk, begin, put, lostTerm } = await scene();
  const first = await lostTerm(withLock as typeof whileLeader);
  for (const recipe of [withLock as typeof whileLeader, whileLeader]) {
    const next = await begin(clerk, 'lead', recipe);
    expect(await put(first)).toEqual(REFUSED);
    await next.end();
  }
});
