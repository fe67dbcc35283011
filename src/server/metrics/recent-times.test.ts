import { expect, test } from 'vitest';
import { RecentTimes } from './recent-times.ts';

test('recent times are the last 100, and none older than 20 seconds', () => {
  let nowMs = 0;
  const times = new RecentTimes(() => nowMs);
  expect(times.read()).toEqual({ median: 0, longest: 0 });
  times.add(9);
  for (let i = 0; i < 99; i++) times.add(1);
  expect(times.read()).toEqual({ median: 1, longest: 9 });
  times.add(2);
  expect(times.read()).toEqual({ median: 1, longest: 2 });
  nowMs = 20_001;
  times.add(0.5);
  expect(times.read()).toEqual({ median: 0.5, longest: 0.5 });
});
