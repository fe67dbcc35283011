import { setTimeout as sleep } from 'node:timers/promises';
import type { Condition, Step } from '../../../client/index.ts';
import { encode, type Take, takesOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { RECIPE_LIMITS } from '../../limits.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { type WorkerContext, type WorkOptions, write } from './context.ts';
import { untilWallTime } from './upkeep.ts';

/* One key lists the takes of the last period. Each take compares it and writes it. */

const WINDOW_GROWTH = 16;

export type Rate = NonNullable<WorkOptions['rate']>;

/** Spreads the workers that have lost a race over time. Otherwise all would race for each job. */
export class RaceBackoff {
  #windowMs = 0;

  /** `takeMs` is the duration of the take that failed. */
  noteLoss({ workers, takeMs }: { workers: number; takeMs: number }): void {
    // A try is two reads and a write.
    const tryMs = 3 * Math.max(1, takeMs);
    const grownMs = WINDOW_GROWTH * Math.max(this.#windowMs, tryMs);
    this.#windowMs = Math.min(grownMs, (workers - 1) * tryMs, QUEUE_LIMITS.racePauseMsMax);
  }

  reset(): void {
    this.#windowMs = 0;
  }

  /** @throws AbortError */
  async pause(signal: AbortSignal): Promise<void> {
    if (this.#windowMs > 0) await sleep(Math.random() * this.#windowMs, null, { signal });
  }
}

/** The right to take some jobs, unless another worker is faster. */
export class Allowance {
  /** The most jobs that the rate allows now; at least 1. */
  readonly jobs: number;
  readonly condition: Condition;
  readonly #context: WorkerContext;
  readonly #rate: Rate;
  readonly #recent: readonly Take[];
  #stampedMs = 0;

  constructor(context: WorkerContext, rate: Rate, recent: readonly Take[], modRevision: number) {
    this.#context = context;
    this.#rate = rate;
    this.#recent = recent;
    this.jobs = recent.reduce((left, [, jobs]) => left - jobs, rate.jobs);
    this.condition = { key: context.keys.rate, modRevision };
  }

  /** If the rate allows no job, it waits until that may have changed, and returns null. */
  static async next(
    context: WorkerContext,
    rate: Rate,
    signal: AbortSignal,
  ): Promise<Allowance | null> {
    const { clerk, keys } = context;
    const entry = await clerk.getEntry(keys.rate, withoutTimeout(signal));
    const nowMs = Date.now();
    const takes = entry === null ? [] : takesOf(keys, entry);
    const recent = takes.filter(([wallMs]) => wallMs + rate.perMs > nowMs);
    const allowance = new Allowance(context, rate, recent, entry?.modRevision ?? 0);
    if (allowance.jobs > 0) return allowance;
    // The entry of a clock that is far ahead ends with the key's time to live.
    await untilWallTime(Math.min(nowMs, ...recent.map(([wallMs]) => wallMs)) + rate.perMs, signal);
    return null;
  }

  /** The step that records a take now. Close takes share an entry, which has the later time. */
  record(jobs: number): Step {
    const { perMs } = this.#rate;
    const nowMs = Date.now();
    const slotOf = (wallMs: number): number =>
      Math.floor((wallMs * QUEUE_LIMITS.rateEntries) / perMs);
    const close = this.#recent.find(([wallMs]) => slotOf(wallMs) === slotOf(nowMs));
    const [closeMs, closeJobs] = close ?? [nowMs, 0];
    const own: Take = [Math.max(closeMs, nowMs), closeJobs + jobs];
    const value = encode({ takes: [...this.#recent.filter((take) => take !== close), own] });
    this.#stampedMs = nowMs;
    return { put: this.#context.keys.rate, value, ttlMs: perMs + RECIPE_LIMITS.ttlMsMin };
  }

  /**
   * A take that an outage has delayed bears an old time, so the next jobs would follow at once.
   * This corrects the time. False if another worker has relied on it: the jobs must then go back.
   */
  async confirm({ jobs, revision }: { jobs: number; revision: number }): Promise<boolean> {
    const lateMs = Math.max(QUEUE_LIMITS.lateTakeMsMin, this.#rate.perMs / 10);
    if (jobs === 0 || Date.now() - this.#stampedMs < lateMs) return true;
    const compares = [
      { key: this.#context.keys.rate, is: 'less', modRevision: revision + 1 } as const,
    ];
    return (await write(this.#context, { compares, success: [this.record(jobs)] })).succeeded;
  }
}
