import { expect, test } from 'vitest';
import type { StoredCall } from '../format/index.ts';
import { CallHistory } from './call-history.ts';

test.each<[string, StoredCall, boolean]>([
  ['had not seen it, in the same moment', { atMs: 100, seenPosition: 1 }, true],
  ['had seen it, in the same moment', { atMs: 100, seenPosition: 2 }, false],
  ['had seen it, in a worker whose clock is behind', { atMs: 50, seenPosition: 2 }, false],
  ['began earlier, and has no position', { atMs: 50 }, true],
])('does an outcome wait for a call that %s?', (_, call, waits) => {
  const history = new CallHistory(
    Object({ keyOf: (section: string) => section, get: () => ({ atMs: 100, position: 2 }) }),
  );
  history.noteRow('call', call);
  expect(history.uncalledDuring('loser', 0).length > 0).toBe(waits);
});
