import { expect, test } from 'vitest';
import type { Queues } from '../../src/dashboard/index.ts';
import { trendOf, withGaps } from '../../web/backlog-trend.ts';
import { verdictOf } from '../../web/queue-findings.ts';

const point = (seconds: number, backlog: number) => [seconds * 1_000, backlog, 0, 0, 0] as const;

test('the trend covers the last five minutes, and no line crosses a gap', () => {
  const old = point(1, 0);
  expect(trendOf([old, point(600, 5)])).toBe('The trend needs a few more seconds.');
  expect(trendOf([old, point(600, 5), point(630, 20)])).toMatch(/^Growing by 30 a minute .* 30 s/);
  expect(trendOf([old, point(600, 900), point(660, 800)])).toMatch(/by 100 a .* empty in 8 min/);
  expect(withGaps([old, point(600, 1), point(630, 1)]).map((at) => at[1])).toEqual([
    0,
    undefined,
    1,
    1,
  ]);
});

test('the top line has no caveat only if all queues were seen, and none is blocked', () => {
  const value: Queues = { rows: [], hasMore: false };
  expect(verdictOf({ value }, true)).toEqual({ warnings: [], caveat: null });
  expect(verdictOf({ value }, false).caveat).toContain('that you may read');
  expect(verdictOf({ value: { ...value, hasMore: true } }, true).caveat).toContain('Not all');
  expect(verdictOf({ error: 'Too busy.' }, true).caveat).toContain('could not be read');
  const row = { troubles: [], blockage: 'blocked', blockingRun: { behind: 2, ms: 180_000 } };
  expect(verdictOf({ value: { ...value, rows: [Object(row)] } }, true)).toEqual({
    warnings: [],
    caveat: '2 jobs wait behind a run of 3 min.',
  });
});
