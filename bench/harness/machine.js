/** Figures from the operating system: CPU time, memory and the cost of a sync. See proc(5). */
import fs from 'node:fs';
import { join } from 'node:path';
import { newDirectory } from './clean-up.js';
import { median, sleep } from './loops.js';
import { UsageError } from './options.js';

/** @import { Member } from './clusters.js' */

export const HAS_SCHEDSTAT = readProc(`self/task/${process.pid}/schedstat`) !== null;
export const HAS_STATUS = readProc('self/status')?.includes('RssAnon:') ?? false;
const TICK_MS = 10;

/**
 * Starts to count the CPU time of all threads of the members, in steps of 10 ms.
 * @param {Pick<Member, 'pid'>[]} members
 */
export function countCpu(members) {
  /** @param {number} field */
  const ms = (field) => sum(members.map((member) => statMs(member, field)));
  const [user, system] = [ms(11), ms(12)];
  return () => {
    const [userMs, systemMs] = [ms(11) - user, ms(12) - system];
    return { userMs, systemMs, cpuMs: userMs + systemMs };
  };
}

/** Returns the CPU time of this process's children that have exited, in steps of 10 ms. */
export function childrenCpuMs() {
  return statMs(process, 13) + statMs(process, 14);
}

/**
 * @param {Pick<Member, 'pid'>} member
 * @param {number} field counted from the first after the name, which may contain spaces
 */
function statMs(member, field) {
  return TICK_MS * Number(readOf(member, 'stat').replace(/.*\) /s, '').split(' ')[field]);
}

/**
 * The median of five periods. V8 collects twice some seconds after a load, which is no idle cost.
 * @param {Member[]} members @param {number} seconds of each period
 */
export async function idleCpuPercent(members, seconds) {
  const periods = [];
  while (periods.length < 5) periods.push(await cpuPercent(members, seconds));
  return median(periods);
}

/**
 * Returns the CPU use of the busiest member, in percent of a core. It reads schedstat, because
 * steps of 10 ms are too coarse for an idle member.
 * @param {Member[]} members @param {number} seconds
 */
async function cpuPercent(members, seconds) {
  const startMs = performance.now();
  const counters = members.map((member) => countThreadsCpu([member]));
  await sleep(seconds * 1_000);
  const elapsedMs = performance.now() - startMs;
  return (100 * Math.max(...counters.map((usedMs) => usedMs()))) / elapsedMs;
}

/**
 * Starts to count the members' CPU time without steps. It leaves out threads that end meanwhile.
 * @param {Member[]} members
 */
export function countThreadsCpu(members) {
  const before = new Map(members.flatMap(threadsOf));
  return () => sum(members.flatMap(threadsOf).map(([id, ns]) => ns - (before.get(id) ?? 0))) / 1e6;
}

/** The CPU time of the members' living threads, which has no steps. @param {Member[]} members */
export function threadsCpuMs(members) {
  return sum(members.flatMap(threadsOf).map(([, ns]) => ns / 1e6));
}

/** @param {Member} member @returns {[id: string, cpuNs: number][]} */
function threadsOf({ pid }) {
  return fs.readdirSync(`/proc/${pid}/task`).flatMap((id) => {
    const text = readProc(`${pid}/task/${id}/schedstat`);
    return text === null ? [] : [[id, Number.parseInt(text, 10)]];
  });
}

/**
 * Returns resident memory. The anonymous part excludes mapped files, such as the program and the
 * database.
 * @param {Pick<Member, 'pid'>} member
 */
export function memoryMib(member) {
  const status = readOf(member, 'status');
  /** @param {string} field */
  const mib = (field) => Number.parseInt(status.split(`\n${field}:`)[1] ?? '', 10) / 1_024;
  return { rss: mib('VmRSS'), anonymous: mib('RssAnon'), peak: mib('VmHWM') };
}

/** The same part alone; 0 while the member does not run. @param {Member} member */
export function anonymousMib({ pid }) {
  if (!HAS_STATUS) throw new UsageError("this benchmark needs Linux's /proc");
  return Number(readProc(`${pid}/status`)?.match(/RssAnon:\s*(\d+)/)?.[1] ?? 0) / 1_024;
}

/** Lowers the peak of resident memory to the present size. @param {Member} member */
export function resetPeak({ pid }) {
  fs.writeFileSync(`/proc/${pid}/clear_refs`, '5');
}

/** Returns the steal time per core since boot, or 0 without /proc. Steal distorts all figures. */
export function stolenMs() {
  const cores = readProc('stat')?.match(/^cpu\d.*/gm) ?? [];
  return sum(cores.map((line) => (TICK_MS * Number(line.split(' ')[8])) / cores.length));
}

/** Overwrites and syncs one block after another, as the log does. */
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

/** @param {number[]} values */
export function sum(values) {
  return values.reduce((total, value) => total + value, 0);
}

/** @param {Pick<Member, 'pid'>} member @param {string} file */
function readOf({ pid }, file) {
  if (!HAS_STATUS) throw new UsageError("this benchmark needs Linux's /proc");
  const text = readProc(`${pid}/${file}`);
  if (text === null) throw new Error('a member has exited');
  return text;
}

/** Returns null if the file is missing or its thread has ended. @param {string} path */
export function readProc(path) {
  try {
    return fs.readFileSync(`/proc/${path}`, 'utf8');
  } catch (error) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    if (code === 'ENOENT' || code === 'ESRCH') return null;
    throw error;
  }
}
