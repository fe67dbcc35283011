import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { type DurableStore, durableStore, memoryEngines } from './index.ts';
import { Layer } from './layer.ts';

const keyOf = (n: number): Uint8Array => Uint8Array.of(n >> 8, n & 255);

async function filled(rows: number): Promise<DurableStore> {
  const store = durableStore(await memoryEngines().open('/s', { create: true }));
  for (let n = 0; n < rows; n++) store.put('t', keyOf(n), keyOf(n));
  await new Promise((resolve) => store.flush(resolve));
  return store;
}

test('emptying a queue passes each removed row a few times, not once for each read', async () => {
  const store = await filled(1_000);
  const { range } = Layer.prototype;
  let passed = 0;
  const spy = vi.spyOn(Layer.prototype, 'range');
  spy.mockImplementation(function* (this: Layer, table, span) {
    for (const entry of range.call(this, table, span)) {
      passed++;
      yield entry;
    }
  });
  try {
    for (let n = 0; n < 1_000; n++) {
      const [first] = store.range('t', { from: keyOf(0), to: null });
      expect(first?.key).toEqual(keyOf(n));
      store.remove('t', keyOf(n));
    }
  } finally {
    spy.mockRestore();
  }
  expect(passed).toBeLessThan(10_000);
});

test('a remembered gap never hides a row', async () => {
  const kind = fc.constantFrom('put', 'clear', 'read', 'read', 'reverse');
  const actions = fc.array(fc.tuple(kind, fc.nat(40), fc.nat(30)), { minLength: 40 });
  await fc.assert(
    fc.asyncProperty(actions, async (list) => {
      const store = await filled(60);
      const model = new Set(Array(60).keys());
      for (const [action, from, length] of list) {
        const inside = Array.from({ length }, (_, n) => from + n).filter((n) => model.has(n));
        if (action === 'put') {
          store.put('t', keyOf(from), keyOf(from));
          model.add(from);
        } else if (action === 'clear') {
          for (const n of inside) if (model.delete(n)) store.remove('t', keyOf(n));
        } else {
          const reverse = action === 'reverse';
          const rows = store.range('t', { from: keyOf(from), to: keyOf(from + length), reverse });
          expect(Array.from(rows, ({ key }) => key[1])).toEqual(
            reverse ? inside.reverse() : inside,
          );
        }
      }
    }),
  );
});
