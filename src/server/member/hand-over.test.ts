import { expect, test } from 'vitest';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import type { MemberId } from '../../raft/index.ts';
import { handOver } from './hand-over.ts';

const TIMING = { electionTimeoutMs: 1_000, tickMs: 10 };

/** Member 1 leads and hands over; `able` take over when they are asked. */
async function handedOver(options: {
  successors: readonly MemberId[];
  connected: readonly MemberId[];
  able: readonly MemberId[];
}): Promise<{ asked: MemberId[]; leader: MemberId | null; tookMs: number }> {
  const clock = new ManualClock();
  const asked: MemberId[] = [];
  let leader: MemberId | null = 1n;
  let isOver = false;
  const done = handOver({
    memberId: 1n,
    clock,
    timing: TIMING,
    successors: () => (leader === 1n ? options.successors : []),
    isConnected: (id) => options.connected.includes(id),
    leader: () => leader,
    transferTo: (heir) => {
      asked.push(heir);
      if (options.able.includes(heir)) {
        leader = null;
        clock.setTimer(30, () => {
          leader = heir;
        });
      }
      return true;
    },
    isClosing: () => false,
  }).then(() => {
    isOver = true;
  });
  for (let i = 0; i < 1_000 && !isOver; i++) {
    await Promise.resolve();
    if (!isOver) clock.advance(10);
  }
  await done;
  return { asked, leader, tookMs: clock.nowMs() };
}

test('the first connected successor leads, and that is waited for', async () => {
  const all = { successors: [2n, 3n, 4n], connected: [3n, 4n], able: [2n, 3n, 4n] };
  const { asked, leader, tookMs } = await handedOver(all);
  expect([asked, leader]).toEqual([[3n], 3n]);
  expect(tookMs).toBeLessThan(100);
});

test('if one does not take over, the next one is asked', async () => {
  const all = { successors: [2n, 3n], connected: [2n, 3n], able: [3n] };
  const { asked, leader, tookMs } = await handedOver(all);
  expect([asked, leader]).toEqual([[2n, 3n], 3n]);
  expect(tookMs).toBeLessThan(600);
});

test('it ends in time when nobody takes over', async () => {
  const successors = [2n, 3n, 4n, 5n, 6n, 7n];
  const { asked, leader, tookMs } = await handedOver({
    successors,
    connected: successors,
    able: [],
  });
  expect([asked, leader]).toEqual([[2n, 3n, 4n, 5n], 1n]);
  expect(tookMs).toBeLessThan(2_100);
  const alone = { successors: [2n], connected: [], able: [] };
  expect(await handedOver(alone)).toMatchObject({ asked: [], tookMs: 0 });
});
