import { expect, test } from 'vitest';
import type { KeyRange, Range } from '../api/index.ts';
import { API_LIMITS } from '../api/index.ts';
import { CLERK_LIMITS } from './limits.ts';
import { rangeOf } from './request.ts';
import { partsOf } from './span-parts.ts';

const padded = (at: number): string => `${at}`.padStart(9, '0');

/** Answers like etcd, which counts the whole range. The keys must be sorted. */
function countingStore(keys: string[]) {
  const [costs, oldKeys] = [{ counted: 0, reads: 0 }, keys.length];
  const positionOf = (bound: Uint8Array | null): number => {
    const text = bound === null ? '~' : Buffer.from(bound).toString();
    let low = 0;
    for (let high = keys.length; low < high;) {
      const middle = (low + high) >> 1;
      if ((keys[middle] ?? '') < text) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const countOf = ({ from, to }: KeyRange): number => positionOf(to) - positionOf(from);
  const ask = async (_what: string, { query }: { query: Range }) => {
    const count = countOf(query.range);
    const first = positionOf(query.range.from) + (query.order?.descending ? count - 1 : 0);
    const kvs = keys.slice(first, first + Math.min(count, query.limit ?? count)).map((key, at) => ({
      key: Buffer.from(key),
      value: [],
      createRevision: first + at < oldKeys ? 1 : 2,
    }));
    costs.counted += count;
    costs.reads++;
    return { type: 'range', revision: 1, kvs, count, more: count > kvs.length };
  };
  const whole = rangeOf({ prefix: 'k/' }, {});
  return { costs, countOf, parts: partsOf({ core: Object({ ask }), what: '', whole, calls: {} }) };
}

test.each([
  ['numbers', padded],
  ['hashes', (at: number) => (Math.imul(at, 0x9e3779b1) >>> 0).toString(16)],
  ['long folders', (at: number) => `${at % 7}/${'x'.repeat(100)}/${at}`],
])('the parts of %s are bounded and complete, and few keys are counted', async (_name, keyAt) => {
  const length = 30_000;
  const { costs, countOf, parts } = countingStore(
    Array.from({ length }, (_, at) => `k/${keyAt(at)}`).sort(),
  );
  const sizes: number[] = [];
  for await (const part of parts) sizes.push(countOf(part));
  expect(sizes.reduce((sum, size) => sum + size)).toBe(length);
  expect(Math.max(...sizes)).toBeLessThan(CLERK_LIMITS.partKeys.max + CLERK_LIMITS.partKeys.min);
  // Counting the whole rest for each part would cost 30 times the keys.
  expect(costs.counted / length).toBeLessThan(15);
  expect(costs.reads).toBeLessThan(300);
});

test('the parts end although a writer appends keys faster', async () => {
  const keys = Array.from({ length: 100 }, (_, at) => `k/${padded(at)}`);
  const { countOf, parts } = countingStore(keys);
  let covered = 0;
  for await (const part of parts) {
    covered += countOf(part);
    for (let at = 0; at < 1_500; at++) keys.push(`k/${padded(keys.length)}`);
    expect(covered).toBeLessThan(20_000);
  }
  expect(covered).toBeGreaterThanOrEqual(100);
});

test('large rows make smaller parts', async () => {
  const rest = 'x'.repeat(API_LIMITS.pageBytes / CLERK_LIMITS.partKeys.min);
  const length = 6 * CLERK_LIMITS.partKeys.min;
  const { countOf, parts } = countingStore(
    Array.from({ length }, (_, at) => `k/${padded(at)}${rest}`),
  );
  const sizes: number[] = [];
  for await (const part of parts) sizes.push(countOf(part));
  expect(Math.max(...sizes)).toBeLessThan(2 * CLERK_LIMITS.partKeys.min);
});
