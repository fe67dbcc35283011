/** Repeats calls in this process, and times them. It loads nothing of the build. */
import { setTimeout as sleep } from 'node:timers/promises';

export { sleep };

/**
 * Latencies and the duration are in milliseconds.
 * @typedef {ReturnType<typeof timingOf>} Timing
 *
 * @typedef {object} Loop It ends after `calls`, after `seconds`, or when `during` settles.
 * @property {number} [outstanding] Default 1.
 * @property {number} [restMs] The pause of each worker between its calls.
 * @property {number} [calls]
 * @property {number} [seconds]
 * @property {Promise<unknown>} [during]
 */

export const VALUE = new Uint8Array(128).fill(118);
/** Only this many workers record latencies, because reading the clock slows the load. */
const TIMED_WORKERS = 100;

/** A key under `prefix/` that sorts by `n`. @param {string} prefix @param {number} n */
export function keyOf(prefix, n) {
  return `${prefix}/${String(n).padStart(12, '0')}`;
}

/** Visits 0 … count − 1 in jumps, by a large prime. @param {number} n @param {number} count */
export function scatter(n, count) {
  return (n * 15_485_863) % count;
}

/**
 * Each worker waits for its answer before it makes its next call.
 * @param {Loop} loop @param {(n: number, worker: number) => Promise<unknown>} call
 */
export async function repeat({ outstanding = 1, restMs, calls, seconds, during }, call) {
  /** @type {number[]} */
  const latenciesMs = [];
  const stride = Math.ceil(outstanding / TIMED_WORKERS);
  let started = 0;
  let isOver = false;
  const ended = (seconds === undefined ? during : sleep(1_000 * seconds))?.finally(() => {
    isOver = true;
  });
  const startMs = performance.now();
  const workers = Array.from({ length: outstanding }, async (_, worker) => {
    while (!isOver && started !== calls) {
      const sentMs = worker % stride === 0 ? performance.now() : null;
      await call(started++, worker);
      if (sentMs !== null) latenciesMs.push(performance.now() - sentMs);
      if (restMs !== undefined) await sleep(restMs);
    }
  });
  await Promise.all([ended, ...workers]);
  return timingOf(latenciesMs, { calls: started, startMs });
}

/**
 * Calls by the clock, even while earlier calls are pending. A stall thus delays many calls.
 * @param {{ calls: number, everyMs: number }} loop @param {(n: number) => Promise<unknown>} call
 */
export async function steadily({ calls, everyMs }, call) {
  const pending = [];
  const startMs = performance.now();
  for (let n = 0; n < calls; n++) {
    const waitMs = startMs + n * everyMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    pending.push(timeMs(() => call(n)));
  }
  return timingOf(await Promise.all(pending), { calls, startMs });
}

/** @param {() => Promise<unknown>} work */
export async function timeMs(work) {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/**
 * Repeats `probe` until its result is truthy. An error counts as "not yet".
 * @template T @param {string} what @param {(signal: AbortSignal) => Promise<T>} probe
 */
export async function until(what, probe, secondsMax = 90) {
  const signal = AbortSignal.timeout(secondsMax * 1_000);
  for (;;) {
    const [result] = await Promise.allSettled([probe(signal)]);
    if (result.status === 'fulfilled' && result.value) return result.value;
    const cause = result.status === 'rejected' ? result.reason : undefined;
    if (signal.aborted) throw new Error(`waited ${secondsMax} s for ${what}`, { cause });
    await sleep(50);
  }
}

/** By nearest rank; NaN without samples. @param {number[]} samples @param {number} percent */
export function percentile(samples, percent) {
  return Float64Array.from(samples).sort()[Math.ceil((samples.length * percent) / 100) - 1] ?? NaN;
}

/** @param {number[]} samples */
export function median(samples) {
  const upper = Float64Array.from(samples).sort()[samples.length >> 1] ?? NaN;
  return (percentile(samples, 50) + upper) / 2;
}

/** @param {number[]} latenciesMs @param {{ calls: number, startMs: number }} run */
function timingOf(latenciesMs, { calls, startMs }) {
  const ms = performance.now() - startMs;
  const [p99, max] = [percentile(latenciesMs, 99), percentile(latenciesMs, 100)];
  return {
    calls,
    ms,
    perSecond: (1_000 * calls) / ms,
    p50: median(latenciesMs),
    p99,
    max,
    latenciesMs,
  };
}
