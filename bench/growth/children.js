/** Scenes in which the number of a job's children grows. */
import { sleep } from '../harness/loops.js';
import { costWithRows, row } from './meter.js';
import { DATA, queueOf, startWorkers } from './scene.js';

/**
 * @import { JobRun } from '../../src/recipes/index.ts'
 * @import { Scene } from './scene.js'
 */

/** A waiting run is suspended after 250 ms, so each end could wake it. */
const GAP_MS = 300;
const ONCE = { isSlow: true };

/** @type {Record<string, (scene: Scene) => Promise<void>>} */
export const CHILDREN = {
  async children(scene) {
    /** @param {number} size */
    const slow = (size) =>
      costOfParent(scene, size, { concurrency: 1, pauseMs: GAP_MS }, ({ child }, items) =>
        Promise.all(items.map((item, n) => child(`${n}`, item, { queue: 'parts' }))),
      );
    await row('a slow call of child, by calls', [100, 1_000], slow, ONCE);
  },

  async 'fan-out'(scene) {
    /** @param {number} size */
    const wide = (size) =>
      costOfParent(scene, size, { concurrency: 20, pauseMs: 20 }, (run, items) =>
        scene.recipes.fanOut(run, 'all', items, { queue: 'parts' }),
      );
    // Up to `pendingMax`, a parent is suspended, and so watches no ends.
    await row('a child of fanOut, by children', [1_500, 15_000], wide, ONCE);
  },
};

/**
 * The cost of one child, with its share of the parent.
 * @param {Scene} scene @param {number} size @param {{ concurrency: number, pauseMs: number }} parts
 * @param {(run: JobRun, items: string[]) => Promise<unknown>} parent
 */
async function costOfParent(scene, size, { concurrency, pauseMs }, parent) {
  const jobs = queueOf(scene);
  const items = Array.from({ length: size }, () => DATA);
  const workers = [
    startWorkers([jobs], { handler: (_, run) => parent(run, items) }),
    startWorkers([queueOf(scene, 'parts')], { concurrency, handler: () => sleep(pauseMs) }),
  ];
  const figures = await costWithRows(scene.clerk, size, async () =>
    jobs.result((await jobs.add(null)).id),
  );
  for (const { stop } of workers) await stop();
  return figures;
}
