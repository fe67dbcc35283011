import { expect, test } from 'vitest';
import { workerCommandOf } from '../../api/index.ts';
import { txnOf } from '../../client/internal.ts';
import { Keys, SECTIONS, type Section } from './index.ts';

function mayUseReserve(write: 'put' | 'delete', key: string): boolean {
  const step = write === 'put' ? { put: key, value: '' } : { delete: key };
  return workerCommandOf(txnOf({ success: [step] }, 'text')) !== null;
}

test("a worker's rows may use a full store's reserve, and a sender's may not", () => {
  const keys = new Keys('a/b', 'app/');
  const allowed = (Object.keys(SECTIONS) as Section[]).filter((section) =>
    mayUseReserve('put', `${keys.checkpointsOf('x.events', '1', section)}y.events/z`),
  );
  expect(allowed).toEqual(['races', 'retries', 'waits', 'steps']);
  expect(mayUseReserve('put', `${keys.noticesOf('x')}y`)).toBe(false);
  expect(mayUseReserve('delete', keys.noticesOf('x'))).toBe(true);
});

test('the state machine knows the folders of a queue by the names that `Keys` gives them', () => {
  const keys = new Keys('q', 'app/');
  const worker = '0'.repeat(15);
  const take = { put: `${keys.taken}${worker}/1`, value: '' };
  const isOfQueue = (key: string): boolean =>
    workerCommandOf(txnOf({ success: [take, { put: key, value: '' }] }, 'text'))?.keys.length === 2;
  const folders = [keys.ready, keys.notices, keys.later, keys.lines, keys.taken, keys.workers];
  const rows = [keys.id('x'), keys.paused, keys.rate, keys.checkpointsOf('x', '1')];
  expect([...folders, ...rows].filter((key) => !isOfQueue(key))).toEqual([]);
  expect([keys.paused, keys.rate].filter((key) => !mayUseReserve('put', key))).toEqual([]);
  expect(mayUseReserve('delete', keys.workers + worker)).toBe(true);
});
