/** How a commit shares the event loop with other work while it encodes its rows. */
interface Pace {
  /** Time for encoding in one turn, milliseconds. */
  readonly sliceMs: number;
  /** Pause between slices, milliseconds. With 0, only the events that are waiting run. */
  readonly restMs: number;
}

const BRISK: Pace = { sliceMs: 2, restMs: 0 };
/** A put takes several turns. The rest is long enough for all of them. */
const GENTLE: Pace = { sliceMs: 0.3, restMs: 3 };
const ROWS_PER_CLOCK_READ = 8;

/**
 * Reads rows over several turns, because encoding them is most of a commit's work on this thread.
 * If other work prolongs a pause, the next slice grows as much, so that flushes keep up under load.
 */
export async function collectInSlices<Row>(
  source: Iterable<Row>,
  isGentle: boolean,
): Promise<Row[]> {
  const { sliceMs, restMs } = isGentle ? GENTLE : BRISK;
  const rows: Row[] = [];
  let endMs = performance.now() + sliceMs;
  for (const row of source) {
    if (rows.push(row) % ROWS_PER_CLOCK_READ !== 0 || performance.now() < endMs) continue;
    const pausedMs = performance.now();
    await new Promise((resume) => (isGentle ? setTimeout(resume, restMs) : setImmediate(resume)));
    const nowMs = performance.now();
    // Timers are a little late even in an idle process, so twice the rest does not count.
    endMs = nowMs + Math.max(sliceMs, nowMs - pausedMs - 2 * restMs);
  }
  return rows;
}
