/** Figures from the operating system: CPU time, memory and the cost of a sync. */
import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { newDirectory } from '../clean-up.js';

export const HAS_SCHEDSTAT = readProc(`self/task/${process.pid}/schedstat`) !== null;
export const HAS_STATUS = readProc('self/status')?.includes('RssAnon:') ?? false;

/**
 * Returns the CPU use of the busiest process, in percent of a core. It reads schedstat, because the
 * 10 ms ticks of /proc/PID/stat are too coarse.
 * @param {number[]} pids @param {number} seconds
 */
export async function cpuPercent(pids, seconds) {
  const startMs = performance.now();
  const before = new Map(pids.flatMap(threadsOf));
  await sleep(seconds * 1_000);
  const elapsedNs = (performance.now() - startMs) * 1e6;
  const usedNs = pids.map((pid) =>
    threadsOf(pid).reduce((sum, [id, ns]) => sum + ns - (before.get(id) ?? 0), 0),
  );
  return (100 * Math.max(...usedNs)) / elapsedNs;
}

/** @param {number} pid @returns {[id: string, cpuNs: number][]} */
function threadsOf(pid) {
  return fs.readdirSync(`/proc/${pid}/task`).flatMap((id) => {
    const text = readProc(`${pid}/task/${id}/schedstat`);
    return text === null ? [] : [[id, Number(text.split(' ')[0])]];
  });
}

/**
 * Returns the resident memory of the largest process. The anonymous part excludes mapped files,
 * such as the program and the database.
 * @param {number[]} pids @returns {{ rss: number, anonymous: number }}
 */
export function memoryMib(pids) {
  const all = pids.map((pid) => {
    const status = fs.readFileSync(`/proc/${pid}/status`, 'utf8');
    const mib = (field) => Number.parseInt(status.split(`\n${field}:`)[1], 10) / 1_024;
    return { rss: mib('VmRSS'), anonymous: mib('RssAnon') };
  });
  return all.sort((a, b) => b.rss - a.rss)[0];
}

/** Returns the steal time per core since boot, or 0 without /proc. Steal distorts all figures. */
export function stolenMs() {
  const cores = readProc('stat')?.match(/^cpu\d.*/gm) ?? [];
  return cores.reduce((sum, line) => sum + (10 * Number(line.split(' ')[8])) / cores.length, 0);
}

/** Returns null if the file is missing or its thread has ended. @param {string} path */
function readProc(path) {
  try {
    return fs.readFileSync(`/proc/${path}`, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT' || error.code === 'ESRCH') return null;
    throw error;
  }
}

/** Overwrites and syncs one block after another, as the log does. @returns {number[]} */
export function syncLatenciesMs() {
  const fd = fs.openSync(join(newDirectory(), 'raw'), 'w');
  const block = Buffer.alloc(4_096, 1);
  const offsets = Array.from({ length: 256 }, (_, i) => i * block.length);
  for (const offset of offsets) fs.writeSync(fd, block, 0, block.length, offset);
  fs.fdatasyncSync(fd);
  const latenciesMs = offsets.map((offset) => {
    const startMs = performance.now();
    fs.writeSync(fd, block, 0, block.length, offset);
    fs.fdatasyncSync(fd);
    return performance.now() - startMs;
  });
  fs.closeSync(fd);
  return latenciesMs;
}
