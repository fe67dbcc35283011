import { expect, test } from 'vitest';
import { workerCommandOf } from '../../api/index.ts';
import { txnOf } from '../../client/internal.ts';
import { Keys, SECTIONS, type Section, workerNameOf } from './index.ts';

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
  expect(mayUseReserve('delete', keys.workers + workerNameOf(1n))).toBe(true);
});
