/** Ensures that no benchmark leaves processes or files, also after a signal or a crash. */
import { subscribe } from 'node:diagnostics_channel';
import { mkdtempSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { UsageError } from './usage.js';

/** Points QUORATE_BENCH_DIR at a new directory. At exit, kills all children and removes it. */
export function cleanUpAtExit() {
  const directory = newDirectory();
  process.env.QUORATE_BENCH_DIR = directory;
  /** @type {Set<import('node:child_process').ChildProcess>} */
  const children = new Set();
  subscribe('child_process', ({ process: child }) => {
    children.add(child);
    child.once('exit', () => children.delete(child));
  });
  process.on('exit', () => {
    for (const child of children) if (child.pid !== undefined) child.kill('SIGKILL');
    // A killed member may still finish a system call that creates a file.
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => process.exit(128 + constants.signals[signal]));
  }
}

/** @returns {string} a new directory in QUORATE_BENCH_DIR, or among the temporary files */
export function newDirectory() {
  const parent = process.env.QUORATE_BENCH_DIR ?? tmpdir();
  try {
    return mkdtempSync(join(parent, 'quorate-bench-'));
  } catch (cause) {
    const problem = `cannot write to ${parent} (${cause.code})`;
    throw new UsageError(`${problem}: set QUORATE_BENCH_DIR to a writable directory`, { cause });
  }
}
