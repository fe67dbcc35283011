/** The one workflow that all engines run, and the check of its runs. */
import { expectCount } from '../harness/figures.js';

/**
 * @typedef {object} Input
 * @property {string} id
 * @property {number} steps
 * @property {boolean} [waits] It waits for an event before its last step.
 * @property {boolean} [sleeps] It sleeps after every tenth step.
 *
 * @typedef {object} Calls An engine's durable calls.
 * @property {(name: string, work: () => Promise<number>) => Promise<number>} step
 * @property {(name: string, ms: number) => Promise<unknown>} sleep
 * @property {() => Promise<unknown>} event
 */

export const SLEEP_MS = 10;
export const EVENT_VALUE = 1_000;

/** The times at which the steps of each open workflow began. @type {Map<string, number[]>} */
export const stepTimes = new Map();

/** @param {Input} input @param {Calls} calls */
export async function flow({ id, steps, waits, sleeps }, { step, sleep, event }) {
  let total = 0;
  for (let n = 1; n <= steps; n++) {
    if (waits && n === steps) total += Number(await event());
    total += await step(`step-${n}`, async () => {
      stepTimes.get(id)?.push(performance.now());
      return n;
    });
    if (sleeps && n % 10 === 0) await sleep(`sleep-${n}`, SLEEP_MS);
  }
  return total;
}

/**
 * Runs a workflow, and throws unless its result is right and each step ran once.
 * Returns the times of its start, its steps and its end.
 * @param {import('./engines.js').Engine} engine @param {Input} input
 */
export async function runChecked(engine, input) {
  const { id, steps, waits } = input;
  /** @type {number[]} */
  const times = [];
  stepTimes.set(id, times);
  const startMs = performance.now();
  const got = Number(await engine.run(input));
  stepTimes.delete(id);
  const wanted = (steps * (steps + 1)) / 2 + (waits ? EVENT_VALUE : 0);
  expectCount(`as the result of ${id}`, { got, wanted });
  expectCount(`steps of ${id}`, { got: times.length, wanted: steps });
  return [startMs, ...times, performance.now()];
}
