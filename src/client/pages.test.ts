import { expect, expectTypeOf, test } from 'vitest';
import type { RangePage, Span } from './index.ts';
import { MachineWorld } from './testing/machine-world.ts';

async function filled() {
  const world = new MachineWorld();
  for (const key of ['a', 'n/k/a', 'n/k/b', 'n/k/c', 'n/k/d', 'n/k/é', 'n/l']) world.put(key, '1');
  return { world, clerk: (await world.clerk()).within('n/') };
}

test.each<[Span, object, string]>([
  [{ prefix: 'k/' }, {}, 'k/a,k/b k/c,k/d k/é'],
  [{ prefix: 'k/' }, { descending: true }, 'k/é,k/d k/c,k/b k/a'],
  [{ from: 'k/b', to: 'l' }, { sortBy: 'key' }, 'k/b,k/c k/d,k/é'],
  [{ from: 'k/c' }, { descending: true, as: 'bytes' }, 'l,k/é k/d,k/c'],
  [{ prefix: 'k/', from: 'k/c' }, { as: 'bytes' }, 'k/c,k/d k/é'],
  ['l', {}, 'l'],
])('next leads through %j with %j', async (whole, options, expected) => {
  const { world, clerk } = await filled();
  const pages: string[] = [];
  for (let span: Span | null = whole; span !== null && pages.length < 9;) {
    const page: RangePage = await world.run(clerk.range(span, { limit: 2, ...options }));
    pages.push(page.entries.map(({ key }) => Buffer.from(key).toString()).join());
    span = page.next;
  }
  expect(pages.join(' ')).toBe(expected);
});

test('the first keys of another order can be read, but have no next span', async () => {
  const { world, clerk } = await filled();
  const page = await world.run(clerk.range({ prefix: 'k/' }, { limit: 2, sortBy: 'modRevision' }));
  expect({ ...page }).toMatchObject({ more: true, count: 5 });
  expect(() => page.next).toThrow('no span holds the rest of an order by modRevision');
});

test('scan and follow take the type of their values, or a format', async () => {
  const { world, clerk } = await filled();
  const numbers = await world.run(clerk.follow<number>('l', { as: 'json' }));
  expectTypeOf(numbers.get('l')).toEqualTypeOf<number | undefined>();
  const bytes = await world.run(clerk.follow<'bytes'>('l', { as: 'bytes' }));
  expectTypeOf(bytes.get('l')).toEqualTypeOf<Uint8Array | undefined>();
  const { value } = await world.run(clerk.within('', { as: 'json' }).scan<number>('l').next());
  expectTypeOf(value?.value).toEqualTypeOf<number | undefined>();
  expectTypeOf(value?.key).toEqualTypeOf<string | undefined>();
  expect([numbers.get('l'), value?.value]).toEqual([1, 1]);
  await Promise.all([numbers.close(), bytes.close()]);
});
