import type { Entry } from '../../client/index.ts';
import { hasCode } from '../../work/index.ts';
import { type Located, placeOf, priorityOf, rankOf, unescaped } from '../format/index.ts';
import { stemOfLane } from '../records/lanes.ts';
import { KEYS_PER_READ, LISTED_CHARACTERS_MAX, readableJob } from '../records/lookup.ts';
import { accessOf, reserveWrite, type WorkerContext } from '../run/context.ts';
import { yieldLane } from '../transitions/moves.ts';
import { fitting, LANE_LOOK_MS } from './lane-balancer.ts';

/*
 * An urgent job in a busy lane gets its turn when a worker takes a job of its group. But other jobs
 * can keep that job from the front for ever, if their priority lies between the two. So a worker
 * that takes jobs with a priority looks for more urgent ones in the lines, and swaps them in.
 */

/** The search of one worker. Each look reads a bounded part of the queue. */
export class UrgentJobs {
  readonly #context: WorkerContext;
  #nextLookMs: number | null = null;
  #isLooking = false;
  /** The next look goes on after these parts of keys; undefined for the start. */
  #linesAfter: string | undefined;
  #readyAfter: string | undefined;

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Call it with the jobs of each take. Returns the look, if one is due. */
  noteTake(jobs: readonly Located[]): Promise<void> | null {
    const priority = priorityOf(placeOf(jobs.at(-1)?.entry.key ?? ''));
    if (priority === null) {
      if (jobs.length > 0) this.#nextLookMs = null;
      return null;
    }
    const nowMs = this.#context.clock.nowMs();
    this.#nextLookMs ??= nowMs + LANE_LOOK_MS;
    if (this.#isLooking || nowMs < this.#nextLookMs) return null;
    this.#isLooking = true;
    this.#nextLookMs = nowMs + LANE_LOOK_MS;
    return this.#look(priority);
  }

  async #look(priority: number): Promise<void> {
    try {
      const { urgent, next } = await this.#readLines(priority);
      this.#readyAfter = urgent.size === 0 ? undefined : await this.#swapIn(urgent, priority);
      if (this.#readyAfter === undefined) this.#linesAfter = next;
    } catch (error) {
      // The next look reads the same keys at a newer revision.
      if (!hasCode(error, 'COMPACTED')) throw error;
    } finally {
      this.#isLooking = false;
    }
  }

  /** For each stem of lanes, the key of its most urgent job with at least this priority. */
  async #readLines(priority: number): Promise<{ urgent: Map<string, string>; next?: string }> {
    const { keys } = this.#context;
    const part = { after: this.#linesAfter, keysOnly: true, limit: KEYS_PER_READ };
    const urgent = new Map<string, string>();
    let count = 0;
    for await (const { key } of accessOf(this.#context).scan(keys.lines, part)) {
      const order = placeOf(key);
      const line = key.slice(keys.lines.length, -order.length);
      const stem = stemOfLane(unescaped(line.slice(0, -1)));
      const isUrgent = (priorityOf(order) ?? Infinity) <= priority;
      if (isUrgent && order <= placeOf(urgent.get(stem) ?? key)) urgent.set(stem, key);
      if (++count === KEYS_PER_READ) return { urgent, next: `${line}~` };
    }
    return { urgent };
  }

  /** Searches the ready jobs below this priority. Returns the last read order, if more follow. */
  async #swapIn(urgent: Map<string, string>, priority: number): Promise<string | undefined> {
    const queue = accessOf(this.#context);
    const limit = KEYS_PER_READ;
    const after = this.#readyAfter ?? `${rankOf(priority)}~`;
    let [count, characters] = [0, 0];
    for await (const entry of queue.scan(queue.keys.ready, { after, limit })) {
      await this.#offer(entry, urgent);
      characters += entry.value.length;
      if (urgent.size === 0) break;
      if (++count === limit || characters >= LISTED_CHARACTERS_MAX) return placeOf(entry.key);
    }
    return undefined;
  }

  /** Gives the lane of a ready job to the urgent job of its group, if there is one. */
  async #offer(entry: Entry, urgent: Map<string, string>): Promise<void> {
    const { keys } = this.#context;
    const job = readableJob(keys, entry)?.job;
    if (job?.limit === undefined || job.group === null) return;
    const key = urgent.get(stemOfLane(job.group));
    if (key === undefined || placeOf(entry.key) < placeOf(key)) return;
    const other = fitting(job, await accessOf(this.#context).read(key, readableJob));
    if (other === null) return;
    await reserveWrite(this.#context, job.id, yieldLane(keys, { entry, job }, job.group, other));
    urgent.delete(stemOfLane(job.group));
  }
}
