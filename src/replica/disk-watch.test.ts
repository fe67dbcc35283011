import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { sampled, slow, some } from '../io/testing/tiers.ts';
import { sized } from '../io/testing/variables.ts';
import { REPLICA_LIMITS } from './limits.ts';
import type { SnapshotWriter } from './state-machine.ts';
import { lagging, TIGHT } from './testing/catch-up.ts';
import { Group } from './testing/group.ts';

function open(options: ConstructorParameters<typeof Group>[0]) {
  const group = new Group(options);
  onTestFinished(() => group.close());
  const reporters = () =>
    group.members.filter(({ replica }) => replica.status().diskStalledMs > 0).map(({ id }) => id);
  return { group, leader: group.leader(), reporters };
}

slow('exactly the members whose log hangs report their disk, in any role', async () => {
  const cases = fc.record({ places: fc.subarray([0, 1, 2, 3, 4]), seed: fc.nat() });
  const property = fc.property(cases, ({ places, seed }) => {
    const { group, leader, reporters } = open({ size: 5, seed });
    group.clock.advance(500);
    const hung = group.members.filter((_, place) => places.includes(place));
    for (const { wal } of hung) wal.stalled = true;
    group.propose(leader, 'x');
    group.clock.advance(1_500);
    expect(reporters()).toEqual([]);
    group.clock.advance(1_000);
    expect(reporters()).toEqual(hung.map(({ id }) => id));
    for (const { wal } of hung) wal.resume();
    group.clock.advance(4_300);
    expect(reporters()).toEqual([]);
  });
  await fc.assert(property, { numRuns: sampled(sized({ quick: 12, wide: 200 })) });
});

const FLUSHES = [
  ['fills the log', TIGHT, true],
  ['slows the clients down', { bytesMax: 1e6, entriesMax: 10, unflushedBytesMax: 300 }, true],
  ['holds nothing up', { bytesMax: 1e6, entriesMax: 10, unflushedBytesMax: 1e6 }, false],
] as const;

some.each(FLUSHES)(
  'a hung flush counts at once only if it limits writes: one that %s',
  (...row) => {
    const [, compaction, isStall] = row;
    for (const role of ['leader', 'follower']) {
      const { group, leader, reporters } = open({ size: 3, seed: 15, compaction });
      const hung = role === 'leader' ? [leader] : group.followers().slice(0, 1);
      for (const { storage } of hung) storage.stalled = true;
      for (let count = 0; count < 60; count++) {
        group.propose(leader, `c${count}`);
        group.clock.advance(5);
      }
      expect(reporters(), role).toEqual([]);
      group.clock.advance(2_200);
      expect(reporters(), role).toEqual(isStall ? hung.map(({ id }) => id) : []);
      expect(leader.replica.status().overdueMs, role).toBe(0);
      for (const { storage } of hung) storage.resume();
      group.clock.advance(4_300);
      expect(reporters(), role).toEqual([]);
    }
  },
);

slow('a disk that hangs while a snapshot arrives is reported', () => {
  const { group, laggard } = lagging({ seed: 14 });
  onTestFinished(() => group.close());
  /** Ends the first write, which hangs. */
  let resume: (() => void) | undefined;
  const receive = laggard.state.receiveSnapshot.bind(laggard.state);
  vi.spyOn(laggard.state, 'receiveSnapshot').mockImplementationOnce((done) => {
    receive((error, writer) => {
      const write: SnapshotWriter['write'] = (...args) => {
        if (resume === undefined) resume = () => writer?.write(...args);
        else writer?.write(...args);
      };
      done(error, writer && { ...writer, write });
    });
  });
  group.heal();
  expect(group.clock.advanceUntil(() => resume !== undefined, 2_000)).toBe(true);
  const stalledAfter = (ms: number): number => {
    group.clock.advance(ms);
    return laggard.replica.status().diskStalledMs;
  };
  expect(stalledAfter(1_500)).toBe(0);
  expect(stalledAfter(1_000)).toBeGreaterThanOrEqual(2_000);
  expect(stalledAfter(60_000)).toBeGreaterThanOrEqual(62_000);
  resume?.();
  expect(stalledAfter(4_300)).toBe(0);
});

/** Expects a report once the hang has lasted `diskStalledMs`, and no report after `resume`. */
function expectLateReport(group: Group, { replica }: Group['members'][0], resume: () => void) {
  group.clock.advance(REPLICA_LIMITS.diskStalledMs - 1_000);
  expect(replica.status().diskStalledMs).toBe(0);
  group.clock.advance(2_000);
  expect(replica.status().diskStalledMs).toBeGreaterThanOrEqual(REPLICA_LIMITS.diskStalledMs);
  resume();
  group.clock.advance(4_600);
  expect(replica.status().diskStalledMs).toBe(0);
}

test('a hung flush that holds nothing up is reported before it stops the member', () => {
  const compaction = { bytesMax: 1e6, entriesMax: 10, unflushedBytesMax: 1e6 };
  const { group, leader } = open({ size: 3, seed: 15, compaction });
  leader.storage.stalled = true;
  while (!leader.storage.writing) {
    group.propose(leader, 'x');
    group.clock.advance(5);
  }
  expectLateReport(group, leader, () => leader.storage.resume());
});

slow("a hung flush of the state's owner is reported, but a series of flushes is not", () => {
  const { group, leader, reporters } = open({ size: 3, seed: 15 });
  const begin = (runningFlush: number | null) => Object.assign(leader.state, { runningFlush });
  for (let number = 1; number <= 5; number++) {
    begin(number);
    group.clock.advance(REPLICA_LIMITS.diskStalledMs / 2);
    expect(reporters()).toEqual([]);
  }
  begin(6);
  expectLateReport(group, leader, () => begin(null));
});

slow.each(['finish', 'install'] as const)('a snapshot that hangs in %s is reported', (step) => {
  const { group, laggard } = lagging({ seed: 14 });
  onTestFinished(() => group.close());
  let resume: (() => void) | undefined;
  const receive = laggard.state.receiveSnapshot.bind(laggard.state);
  vi.spyOn(laggard.state, 'receiveSnapshot').mockImplementationOnce((done) => {
    receive((error, writer) => {
      const hang: SnapshotWriter['finish'] = (ended) => {
        resume = () => writer?.[step](ended);
      };
      done(error, writer && { ...writer, [step]: hang });
    });
  });
  group.heal();
  expect(group.clock.advanceUntil(() => resume !== undefined, 2_000)).toBe(true);
  expectLateReport(group, laggard, () => resume?.());
});
