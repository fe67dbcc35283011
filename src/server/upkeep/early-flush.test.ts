import { expect, test } from 'vitest';
import { ManualClock } from '../../grpc/testing/manual-clock.ts';
import { EarlyFlush } from './early-flush.ts';

test.each([
  ['few changes wait', 1_000, null, 0],
  ['a moderate load is flushed early', 1_000_000, null, 2],
  ['a heavy load is left to the replica', 5_000_000, null, 0],
  ['a failed flush is left to the replica', 1_000_000, new Error('no space'), 1],
])('%s', (_title, unflushedBytes, error, expected) => {
  const clock = new ManualClock();
  let flushes = 0;
  const early = new EarlyFlush(clock, {
    unflushedBytes,
    durable: { index: 1 },
    machine: { compacting: false },
    flush(done) {
      flushes++;
      done(error);
    },
  });
  for (let round = 0; round < 2; round++) {
    early.afterApply();
    clock.pass(1_000);
  }
  early.afterApply();
  early.close();
  expect([flushes, clock.timers]).toEqual([expected, 0]);
});
