import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { decodeAnswer, encodeCommand, type Operation } from '../../api/index.ts';
import { memoryDisk, silentLog } from '../../io/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { memoryEngines } from '../../store/index.ts';
import { seededRandom } from '../../transport/testing/index.ts';
import { MemberState } from '../member/state.ts';
import type { AutoCompactionPolicy } from './auto-compaction.ts';
import { Housekeeping } from './housekeeping.ts';

const MINUTE_MS = 60_000;
const QUOTA_BYTES = 1024 * 1024;
/** With one of these each minute the quota would be reached after two hours. */
const VALUE = new Uint8Array(QUOTA_BYTES / 120);

let clock: ManualClock;
let state: MemberState;
let housekeeping: Housekeeping;
let warnings: string[];
let index: number;

beforeEach(async () => {
  clock = new ManualClock();
  warnings = [];
  index = 0;
  const parts = { disk: memoryDisk(), engines: memoryEngines(), log: silentLog, clusterId: 5n };
  state = await MemberState.open({ ...parts, directory: 'd' });
});

afterEach(async () => {
  housekeeping.close();
  await state.close();
});

function execute(command: Uint8Array): Uint8Array {
  index++;
  const batch = { index, term: 1, timeMs: clock.nowMs(), commands: [command], confState: null };
  const [answer = new Uint8Array()] = state.apply(batch);
  return answer;
}

function keepHouse(autoCompaction: AutoCompactionPolicy | null): void {
  housekeeping = new Housekeeping({
    onRoomChange: () => {},
    clock,
    log: { ...silentLog, warn: (message) => void warnings.push(message) },
    random: seededRandom(1),
    state,
    quotaBytes: QUOTA_BYTES,
    reserveBytes: 1,
    autoCompaction,
    scrubIntervalMs: 0,
    onDamage: () => {},
    leads: () => true,
    logTimeMs: () => clock.nowMs(),
    execute: (command, reply) => reply(execute(command)),
  });
  state.onApplied = () => housekeeping.afterApply();
}

/** One key gets a new value each minute; false as soon as that is refused. */
async function live(minutes: number): Promise<boolean> {
  const operation: Operation = { type: 'put', key: utf8Bytes('k'), value: VALUE, prevKv: false };
  const command = encodeCommand({ type: 'operation', session: null, operation });
  for (let minute = 0; minute < minutes; minute++) {
    if (housekeeping.quota.refuses(command)) return false;
    expect(decodeAnswer(execute(command)).type).not.toBe('error');
    for (let step = 0; step < 10; step++) {
      clock.advance(MINUTE_MS / 10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
  return true;
}

test('history never fills the quota: what is older than an hour goes before', async () => {
  keepHouse(null);
  expect(await live(80)).toBe(true);
  expect(state.machine.compactRevision).toBe(0);
  expect(await live(400)).toBe(true);
  // Revisions came one a minute: those of the last hour are there.
  const { compactRevision, revision } = state.machine;
  expect(compactRevision).toBeGreaterThan(300);
  expect(revision - compactRevision).toBeGreaterThanOrEqual(60);
  expect(warnings).toContainEqual(expect.stringContaining('older than an hour'));
});

test('an operator who has said how long history stays is obeyed', async () => {
  keepHouse({ mode: 'periodic', retentionMs: 48 * 60 * MINUTE_MS });
  expect(await live(200)).toBe(false);
  expect(state.machine.compactRevision).toBe(0);
});

test('compacted rows soon count as free, even without writes', async () => {
  keepHouse(null);
  await live(50);
  const { revision } = state.machine;
  execute(
    encodeCommand({ type: 'operation', session: null, operation: { type: 'compact', revision } }),
  );
  for (let step = 0; step < 10; step++) {
    clock.advance(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(state.store.usage().usedBytes).toBeLessThan(3 * VALUE.length);
});

test('a slow disk gets one flush after the other, and no queue of them', async () => {
  keepHouse(null);
  await live(2);
  const asked: (() => void)[] = [];
  const flush = vi.spyOn(state, 'flush').mockImplementation((done) => {
    asked.push(() => done(null));
  });
  for (let round = 0; round < 20; round++) {
    await live(1);
    const { revision } = state.machine;
    const compact = { type: 'compact', revision } as const;
    execute(encodeCommand({ type: 'operation', session: null, operation: compact }));
    clock.advance(1_000);
  }
  expect(asked).toHaveLength(1);
  asked.shift()?.();
  clock.advance(1_000);
  expect(asked).toHaveLength(1);
  flush.mockRestore();
});
