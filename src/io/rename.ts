import { rename } from 'node:fs/promises';
import { codeOf } from '../lib/index.ts';
import { systemClock } from './clock.ts';
import { sleep } from './wait.ts';

/** The codes of a file that is in use on Windows. */
const IN_USE_CODES: readonly string[] = ['EPERM', 'EACCES', 'EBUSY'];
/** The pauses double from 1 ms, so together they take about 4 seconds. */
const PAUSE_MS_MAX = 2_048;

/**
 * Renames a file or directory, and replaces a file at the target. Windows refuses that while anyone
 * has the target open, even for a `stat` or a virus scan, so a refusal there is retried.
 * @throws The error of `fs.rename`.
 */
export async function renameWithRetries(from: string, to: string): Promise<void> {
  for (let pauseMs = 1; ; pauseMs *= 2) {
    try {
      return await rename(from, to);
    } catch (error) {
      const isInUse = process.platform === 'win32' && IN_USE_CODES.includes(codeOf(error) ?? '');
      if (!isInUse || pauseMs > PAUSE_MS_MAX) throw error;
    }
    await sleep(systemClock, pauseMs);
  }
}
