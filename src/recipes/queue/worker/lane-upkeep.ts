import { sleepOrThrow } from '../../../io/index.ts';
import { segment } from '../../arguments.ts';
import { type GroupLimit, jobOf, type Located } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { laneStem } from '../lanes.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { along, changeLane, enterLane } from '../transitions/moves.ts';
import { useReserve } from '../writes.ts';
import { type WorkerContext, write } from './context.ts';

/* Keeps all lanes of a group in use. ../lanes.ts explains them. */

/** Null if all are busy. */
async function freeLane(
  { clerk, keys, signal }: WorkerContext,
  { group, concurrency }: GroupLimit,
): Promise<string | null> {
  const stem = laneStem(group);
  const options = { ...withoutTimeout(signal), keysOnly: true };
  const { entries } = await clerk.range({ prefix: keys.busy(stem) }, options);
  // Jobs with an earlier, higher limit may still use other lanes.
  if (entries.length >= concurrency) return null;
  const busy = new Set(entries.map(({ key }) => key));
  let lane = 0;
  while (busy.has(keys.busy(stem + lane))) lane++;
  return stem + lane;
}

/** Puts a taken job that was delayed into a lane. */
export async function assignLane(
  context: WorkerContext,
  taken: Located,
  limit: GroupLimit,
): Promise<void> {
  const { keys, random } = context;
  const anyLane = laneStem(limit.group) + Math.floor(random() * limit.concurrency);
  const group = (await freeLane(context, limit)) ?? anyLane;
  await write(context, enterLane(keys, taken, group, Date.now()));
}

/** Moves jobs that wait in busy lanes to free ones. */
export class LaneUpkeep {
  readonly #context: WorkerContext;
  /** The groups that are being looked at. True if another look must follow. */
  readonly #filling = new Map<string, boolean>();

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Call it when a job has left its lane. */
  async fill(limit: GroupLimit): Promise<void> {
    const { group, concurrency } = limit;
    if (concurrency === 1) return;
    if (this.#filling.has(group)) return void this.#filling.set(group, true);
    do this.#filling.set(group, false);
    while ((await this.#moveOne(limit)) || this.#filling.get(group) === true);
    this.#filling.delete(group);
  }

  /** An `add` does not look for a free lane, so its job can land behind a long run. */
  async keepFilling(running: () => Located[]): Promise<never> {
    const { clock, signal } = this.#context;
    const { laneLookMs, laneLookMsPerGroup } = QUEUE_LIMITS;
    for (let groups = 0; ; ) {
      await sleepOrThrow(clock, Math.max(laneLookMs, groups * laneLookMsPerGroup), signal);
      const limits = new Map(running().map(({ job }) => [job.limit?.group, job.limit]));
      for (const limit of limits.values()) if (limit !== undefined) await this.fill(limit);
      groups = limits.size;
    }
  }

  /** False if no job can move. */
  async #moveOne(limit: GroupLimit): Promise<boolean> {
    const context = this.#context;
    const { clerk, keys, signal } = context;
    let group = await freeLane(context, limit);
    if (group === null) return false;
    const lines = { prefix: keys.lines + segment(laneStem(limit.group)) };
    const [entry] = (await clerk.range(lines, { ...withoutTimeout(signal), limit: 1 })).entries;
    if (entry === undefined) return false;
    const waiting = jobOf(keys, entry);
    if (waiting.limit?.concurrency !== limit.concurrency)
      group = waiting.limit === undefined ? null : await freeLane(context, waiting.limit);
    if (group === null) return false;
    const move = changeLane(keys, { entry, job: waiting }, group);
    await write(context, along(move, [useReserve(keys, waiting.id)]));
    return true;
  }
}
