/** Ensures that no benchmark leaves processes or files, also after a signal or a crash. */
import { subscribe } from 'node:diagnostics_channel';
import { mkdtempSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { UsageError } from './options.js';

/** @type {Set<import('node:child_process').ChildProcess>} */
const children = new Set();
/** @type {string[]} */
const directories = [];

subscribe('child_process', (message) => {
  const child = /** @type {{ process: import('node:child_process').ChildProcess }} */ (message)
    .process;
  children.add(child);
  child.once('exit', () => children.delete(child));
});
process.on('exit', () => {
  for (const child of children) if (child.pid !== undefined) child.kill('SIGKILL');
  // A killed member may still finish a system call that creates a file.
  for (const path of directories) rmSync(path, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP'])) {
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
}

/** Returns a new directory, which is removed at exit. */
export function newDirectory() {
  const parent = process.env['QUORATE_BENCH_DIR'] ?? tmpdir();
  try {
    const directory = mkdtempSync(join(parent, 'quorate-bench-'));
    directories.push(directory);
    return directory;
  } catch (cause) {
    const advice = 'set QUORATE_BENCH_DIR to a writable directory';
    throw new UsageError(`cannot write to ${parent}: ${advice}`, { cause });
  }
}
