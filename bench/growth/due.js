/** A scene in which the number of jobs with the same due time grows. */
import { sized } from '../harness/options.js';
import { costWithRows, row } from './meter.js';
import { drain, fill, queueOf } from './scene.js';

/** @type {Record<string, (scene: import('./scene.js').Scene) => Promise<void>>} */
export const DUE = {
  async 'due-jobs'(scene) {
    const sizes = [sized({ full: 1_000, short: 200 }), 10_000];
    await row('a job, by jobs that are due together', sizes, async (size) => {
      const jobs = queueOf(scene);
      await fill(jobs, size, () => ({ delayMs: 1 }));
      return await costWithRows(scene.clerk, size, () => drain(jobs, size));
    });
  },
};
