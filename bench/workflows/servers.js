/** Observes servers through Linux's /proc. PostgreSQL has a process for each connection. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, readdirSync, readlinkSync } from 'node:fs';
import { until } from '../harness/loops.js';
import { readProc, sum } from '../harness/machine.js';

export const SYNC_DELAY_MS = 40;

/** @param {number} pid */
function familyOf(pid) {
  const children = readProc(`${pid}/task/${pid}/children`)?.match(/\d+/g) ?? [];
  return [pid, ...children.map(Number)];
}

/** Includes the children, also those that have ended. @param {number[]} pids */
export function cpuMs(pids) {
  const ticks = pids.flatMap(familyOf).flatMap((pid) => {
    const fields = readProc(`${pid}/stat`)?.replace(/.*\) /s, '') ?? '';
    return fields.split(' ').slice(11, 15).map(Number);
  });
  return 10 * sum(ticks);
}

/** Pages that the processes of one server share count once. @param {number} server */
export function residentMib(server) {
  const family = familyOf(server);
  const field = family.length > 1 ? /^Pss:\s*(\d+)/m : /^Rss:\s*(\d+)/m;
  const kib = family.map((pid) => Number(readProc(`${pid}/smaps_rollup`)?.match(field)?.[1] ?? 0));
  return sum(kib) / 1_024;
}

/** Each write to these files is a sync. @param {number} pid */
function syncedFilesOf(pid) {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    const flags = readProc(`${pid}/fdinfo/${fd}`)?.match(/flags:\s*(\d+)/)?.[1] ?? '0';
    const isSynced = (Number.parseInt(flags, 8) & constants.O_DSYNC) !== 0;
    return isSynced ? [readlinkSync(`/proc/${pid}/fd/${fd}`)] : [];
  });
}

/**
 * Delays each sync during `work`, in so many servers that every majority has one of them.
 * @template T
 * @param {number[]} servers @param {boolean} syncsByWrite @param {() => Promise<T>} work
 */
export async function withSlowSyncs(servers, syncsByWrite, work) {
  const pids = servers.slice((servers.length - 1) >> 1).flatMap(familyOf);
  const calls = syncsByWrite ? 'pwrite64,pwritev' : 'fsync,fdatasync';
  const files = syncsByWrite ? pids.flatMap(syncedFilesOf) : [];
  const args = [
    ...['-f', '-qq', `--trace=${calls}`, `--inject=${calls}:delay_enter=${SYNC_DELAY_MS}ms`],
    ...files.map((file) => `--trace-path=${file}`),
    ...pids.map((pid) => `--attach=${pid}`),
  ];
  const strace = spawn('strace', args, { stdio: 'ignore' });
  const exited = once(strace, 'exit');
  /** @param {number} pid */
  const isTraced = (pid) =>
    readProc(`${pid}/status`) === null ||
    readdirSync(`/proc/${pid}/task`).every(
      (id) => !/TracerPid:\s0/.test(readProc(`${pid}/task/${id}/status`) ?? ''),
    );
  try {
    await until('strace, which needs the right to attach', async () => pids.every(isTraced), 10);
    return await work();
  } finally {
    strace.kill();
    await exited;
  }
}
