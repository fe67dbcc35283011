import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { sized } from '../io/testing/variables.ts';
import { Group } from './testing/group.ts';

function open(size: number, seed: number): Group {
  const group = new Group({ size, seed });
  onTestFinished(() => group.close());
  return group;
}

test('the leader reports a stall exactly while a write that timed out is not committed', () => {
  const cases = fc.record({ size: fc.constantFrom(2, 3, 5), hung: fc.nat(4), seed: fc.nat() });
  const property = fc.property(cases, ({ size, hung, seed }) => {
    const group = open(size, seed);
    const leader = group.leader();
    const reporters = () =>
      group.members.filter(({ replica }) => replica.status().stalledMs > 0).map(({ id }) => id);
    group.clock.advance(500);
    const slow = group.followers().slice(0, hung);
    for (const { wal } of slow) wal.stalled = true;
    const call = group.propose(leader, 'x');
    group.clock.advance(1_500);
    expect(reporters()).toEqual([]);
    for (const ms of [700, 5_000]) {
      group.clock.advance(ms);
      expect(reporters()).toEqual(call.outcome?.type === 'timeout' ? [leader.id] : []);
    }
    for (const { wal } of slow) wal.resume();
    group.clock.advance(200);
    expect(reporters()).toEqual([]);
  });
  fc.assert(property, { numRuns: sized({ quick: 12, wide: 200 }) });
});

test('a pause of the process is no stall', () => {
  const group = open(1, 1);
  const alone = group.leader();
  alone.wal.stalled = true;
  group.propose(alone, 'x');
  group.clock.advance(50);
  group.clock.sleep(30_000);
  group.clock.advance(50);
  expect(alone.replica.status().stalledMs).toBe(0);
  alone.wal.resume();
});
