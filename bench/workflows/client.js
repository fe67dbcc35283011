/** One round of one side, in a new process that starts and runs the workflows. It prints JSON. */
import { writeSync } from 'node:fs';
import { median, repeat, sleep, timeMs, until } from '../harness/loops.js';
import { sum } from '../harness/machine.js';
import { dbos, quorate, restate, SUSPENDS_AFTER_MS } from './engines.js';
import { runChecked, stepTimes } from './flow.js';
import { cpuMs, residentMib, SYNC_DELAY_MS, withSlowSyncs } from './servers.js';

const ENGINES = { quorate, dbos, restate };

/**
 * @typedef {object} Round
 * @property {keyof typeof ENGINES} kind
 * @property {import('./engines.js').Target} target
 * @property {number[]} servers Their process ids.
 * @property {number} seconds
 * @property {number} events
 * @property {number} longSteps
 * @property {boolean} slowsSyncs
 */

/** @type {Round} */
const round = JSON.parse(process.argv[2] ?? '');
const { kind, target, servers, seconds } = round;
const engine = await ENGINES[kind](target);
let started = 0;

/** @param {Partial<import('./flow.js').Input>} input */
function run(input = {}) {
  return runChecked(engine, { id: `flow-${started++}`, steps: 5, ...input });
}

async function underLoad() {
  const { outstanding } = target;
  await run();
  await repeat({ outstanding: Math.ceil(outstanding / 4), seconds }, () => run());
  const all = [...servers, process.pid];
  const beforeMs = cpuMs(all);
  const { calls, perSecond } = await repeat({ outstanding, seconds }, () => run());
  return { perSecond, cpuMs: (cpuMs(all) - beforeMs) / calls, mib: sum(servers.map(residentMib)) };
}

async function wakeMs() {
  const ids = Array.from({ length: round.events }, (_, n) => `waiting-${n}`);
  const runs = ids.map((id) => run({ id, steps: 2, waits: true }));
  await until('the waits', async () => ids.every((id) => stepTimes.get(id)?.length === 1));
  await sleep(4 * SUSPENDS_AFTER_MS);
  const samples = [];
  for (const [at, id] of ids.entries()) {
    const sentMs = performance.now();
    await engine.send(id);
    const [, , lastStepMs = NaN] = (await runs[at]) ?? [];
    samples.push(lastStepMs - sentMs);
    await sleep(5);
  }
  return median(samples);
}

/** Throws if a step or the result has not waited for a sync. */
async function slowDiskMs() {
  const runs = await withSlowSyncs(servers, kind === 'quorate', async () => [
    await run(),
    await run(),
  ]);
  const gaps = runs.map((times) => times.slice(1).map((ms, at) => ms - (times[at] ?? NaN)));
  const leastMs = Math.min(...gaps.flat());
  if (leastMs < SYNC_DELAY_MS) throw new Error(`${kind} went on after ${leastMs} ms, unsynced`);
  return Math.min(...gaps.map(sum));
}

const figures = {
  ...(await underLoad()),
  loneMs: (await repeat({ seconds: seconds / 3, restMs: 5 }, () => run())).p50,
  wakeMs: await wakeMs(),
  longMs: await timeMs(() => run({ steps: round.longSteps, sleeps: true })),
  slowDiskMs: round.slowsSyncs ? await slowDiskMs() : [],
};
writeSync(1, `${JSON.stringify(figures)}\n`);
process.exit();
