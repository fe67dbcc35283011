import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { collectInSlices } from './slices.ts';

const ROWS = 2_000;
const ROW_MS = 0.005;
const WORK_MS = ROWS * ROW_MS;

let nowMs: number;

beforeEach(() => {
  nowMs = 0;
  vi.useFakeTimers({ toFake: ['setTimeout', 'setImmediate'] });
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Collects rows on virtual time. Other work prolongs each pause by `otherWorkMs`. */
async function collect({ isGentle, otherWorkMs }: { isGentle: boolean; otherWorkMs: number }) {
  function* source(): Generator<number> {
    for (let row = 0; row < ROWS; row++) {
      nowMs += ROW_MS;
      yield row;
    }
  }
  const collected = collectInSlices(source(), isGentle);
  const slicesMs = [nowMs];
  while (vi.getTimerCount() > 0) {
    const clockMs = vi.getMockedSystemTime()?.getTime() ?? 0;
    vi.advanceTimersToNextTimer();
    nowMs += (vi.getMockedSystemTime()?.getTime() ?? 0) - clockMs + otherWorkMs;
    const startMs = nowMs;
    await Promise.resolve();
    slicesMs.push(nowMs - startMs);
  }
  expect(await collected).toEqual([...Array(ROWS).keys()]);
  return { longestMs: Math.max(...slicesMs), share: WORK_MS / nowMs };
}

test('a commit that somebody waits for does not rest', async () => {
  const { longestMs, share } = await collect({ isGentle: false, otherWorkMs: 0 });
  expect(longestMs).toBeLessThan(2.1);
  expect(share).toBeCloseTo(1);
});

test('a gentle commit takes short slices and a small share of the time', async () => {
  const { longestMs, share } = await collect({ isGentle: true, otherWorkMs: 1 });
  expect(longestMs).toBeLessThan(0.4);
  expect(share).toBeLessThan(0.1);
});

test('a gentle commit keeps up under a heavy load', async () => {
  expect((await collect({ isGentle: true, otherWorkMs: 10 })).share).toBeGreaterThan(0.25);
});
