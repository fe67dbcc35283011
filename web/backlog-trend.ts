import type { BacklogPoint } from '../src/dashboard/protocol.ts';
import { count, duration } from './words.ts';

/** The trend compares the newest point with the oldest one of this time. */
const TREND_MS = 300_000;
/** Points that are further apart get no line between them. */
const GAP_MS = 150_000;

/** The recent change of the backlog, as a sentence. */
export function trendOf(points: readonly BacklogPoint[]): string {
  const [endMs = 0, now = 0] = points.at(-1) ?? [];
  const [startMs = 0, before = 0] = points.find(([atMs]) => endMs - atMs <= TREND_MS) ?? [];
  if (startMs === endMs) return 'The trend needs a few more seconds.';
  const [spanMs, change] = [endMs - startMs, now - before];
  const span = `the last ${duration(Math.round(spanMs / 1_000) * 1_000)}`;
  if (change === 0) return `Unchanged over ${span}.`;
  const rate = `${count((Math.abs(change) * 60_000) / spanMs)} a minute over ${span}`;
  if (change > 0) return `Growing by ${rate}.`;
  const rest = duration(Math.ceil((now * spanMs) / -change / 1_000) * 1_000);
  return `Shrinking by ${rate}.${now === 0 ? '' : ` At this rate it is empty in ${rest}.`}`;
}

/** Inserts a point without figures into each gap. */
export function withGaps(points: readonly BacklogPoint[]): (BacklogPoint | readonly [number])[] {
  return points.flatMap((point, at) => {
    const [beforeMs = point[0]] = points[at - 1] ?? [];
    return point[0] - beforeMs > GAP_MS ? [[beforeMs + 1] as const, point] : [point];
  });
}
