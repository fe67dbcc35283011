/** Disks whose syncs can be delayed while a program runs. See slow-disk.c. */
import { execFileSync } from 'node:child_process';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { newDirectory } from '../harness/clean-up.js';
import { UsageError } from '../harness/options.js';

/** A program on a slow disk needs these variables, because calls through io_uring would pass it. */
export const SLOW_DISK_VARIABLES = { UV_USE_IO_URING: '0' };

/** @type {string | null} */
let program = null;

/** The disk of one program. It begins without a delay. */
export class SlowDisk {
  #path;

  /** @param {string} path A new file, which holds the delay. */
  constructor(path) {
    this.#path = path;
  }

  /** Returns the command that runs `command` on this disk. @param {string[]} command */
  wrap(command) {
    program ??= compile();
    return [program, this.#path, ...command];
  }

  /** @param {number} syncMs */
  delaySyncs(syncMs) {
    writeFileSync(`${this.#path}.new`, `${syncMs}`);
    renameSync(`${this.#path}.new`, this.#path);
  }
}

function compile() {
  const path = join(newDirectory(), 'slow-disk');
  const source = fileURLToPath(new URL('slow-disk.c', import.meta.url));
  try {
    execFileSync('cc', ['-O2', '-pthread', '-o', path, source], { stdio: 'pipe' });
  } catch (cause) {
    throw new UsageError('slow disks need Linux 5.19 and cc', { cause });
  }
  return path;
}
