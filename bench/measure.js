/** Runs load generators, and summarizes samples. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const LOAD_MS_MAX = 300_000;

/** @param {import('./raw-load.js').Load} load @returns {Promise<import('./raw-load.js').Result>} */
export async function rawLoad(load) {
  const result = await runLoad('./raw-load.js', load);
  const { refused } = result;
  if (refused > 0) console.log(`warning: ${refused} calls of ${load.path} failed and do not count`);
  return result;
}

/**
 * @param {import('./clerk-load.js').Load} load
 * @returns {Promise<{ perSecond: number, medianMs: number, p99Ms: number }>}
 */
export function clerkLoad(load) {
  return runLoad('./clerk-load.js', load);
}

/**
 * Each load gets a new process, so no system or round profits from a client that V8 has optimized.
 * @param {string} file @param {object} load
 */
async function runLoad(file, load) {
  const args = [fileURLToPath(new URL(file, import.meta.url)), JSON.stringify(load)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: LOAD_MS_MAX });
  return JSON.parse(stdout);
}

/** @param {number[]} samples at least one */
export function median(samples) {
  const sorted = Float64Array.from(samples).sort();
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

/** The 99th percentile by nearest rank. @param {number[]} samples at least one */
export function p99(samples) {
  return Float64Array.from(samples).sort()[Math.ceil((samples.length * 99) / 100) - 1];
}
