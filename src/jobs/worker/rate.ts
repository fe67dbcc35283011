import type { Condition, Entry, Step, TxnRequest } from '../../client/index.ts';
import { backoffMs, sleepOrThrow, sleepUntil } from '../../io/index.ts';
import { RECIPE_LIMITS } from '../../work/index.ts';
import { encode, rateOf, type StoredRate, type Take } from '../format/index.ts';
import { unlessCut } from '../records/changes.ts';
import { RACE_TRIES_MAX } from '../records/writes.ts';
import { accessOf, type WorkerContext, type WorkOptions, write } from '../run/context.ts';

/*
 * One key lists the takes of the last period. Each take compares it and writes it, so only one of
 * several workers succeeds. If more jobs are ready, it also reserves a block of equal takes:
 *
 *   takes: [[version before the block, jobs of each take], [last time, reserved jobs], ...others]
 *
 * Takes from a block do not conflict, because the key's version counts them. The next ordinary take
 * frees the unused rest.
 * A take counts in full even if it finds no job, so a block reserves only jobs that are ready.
 */

/** The pause of a worker that has lost a race for a limit. A longer one would delay jobs. */
export const RACE_PAUSE = { firstMs: 10, maxMs: 800 };
/** A rate's key has at most about so many entries. */
const RATE_ENTRIES = 20;
/** The share of a rate that one block reserves. */
const RATE_BLOCK_SHARE = 0.1;
/** A take is late after this time, or after a tenth of the rate's period if that is longer. */
const LATE_TAKE_MS_MIN = 250;

export type Rate = NonNullable<WorkOptions['rate']>;

/** The conditions and the step with which a take of `jobs` counts for the rate. */
export interface Booking {
  readonly jobs: number;
  readonly compares: readonly Condition[];
  readonly step: Step;
  readonly stampedMs: number;
  readonly isFromBlock: boolean;
}

interface Block {
  readonly baseVersion: number;
  readonly size: number;
  readonly reserved: number;
  readonly used: number;
  readonly lastMs: number;
}

/** The rate's key at one moment. */
export class RateBudget {
  /** The most jobs that the rate allows now. */
  readonly jobs: number;
  readonly #context: WorkerContext;
  readonly #rate: Rate;
  readonly #entry: Entry | null;
  readonly #stored: StoredRate;
  readonly #block: Block | null;
  /** A block counts here with its used part. */
  readonly #recent: readonly Take[];

  constructor(context: WorkerContext, rate: Rate, entry: Entry | null) {
    const stored = entry === null ? { takes: [] } : rateOf(context.keys, entry);
    const block = blockOf(stored, entry?.version ?? 0);
    const sinceMs = Date.now() - rate.perMs;
    const takes =
      block === null
        ? stored.takes
        : withTake(stored.takes.slice(2), [block.lastMs, block.used], rate);
    this.#context = context;
    this.#rate = rate;
    this.#entry = entry;
    this.#stored = stored;
    this.#block = block !== null && block.lastMs > sinceMs ? block : null;
    this.#recent = takes.filter(([wallMs]) => wallMs > sinceMs);
    this.jobs = this.#recent.reduce((left, [, jobs]) => left - jobs, rate.jobs);
  }

  /** The wall time at which the oldest take stops counting. */
  get freedMs(): number {
    // The entry of a clock that is far ahead ends with the key's time to live.
    return Math.min(Date.now(), ...this.#recent.map(([wallMs]) => wallMs)) + this.#rate.perMs;
  }

  /** Books as many of the `ready` jobs as the rate and the worker's `room` allow. */
  book({ ready, room }: { ready: number; room: number }): Booking {
    const jobs = Math.min(ready, room, this.jobs);
    const fromBlock = this.bookFromBlock(jobs);
    if (fromBlock?.jobs === jobs) return fromBlock;
    const share = Math.min(ready, this.jobs, this.#rate.jobs * RATE_BLOCK_SHARE);
    const reserved = jobs * Math.floor(share / jobs);
    const stampedMs = Date.now();
    const step = this.#record({ jobs, reserved });
    return { jobs, compares: [this.#unchanged], step, stampedMs, isFromBlock: false };
  }

  /** The revision of the last take; 0 if there is none. */
  get revision(): number {
    return this.#entry?.modRevision ?? 0;
  }

  /** The takes that the block has left. */
  get blockTakes(): number {
    const block = this.#block;
    return block === null ? 0 : (block.reserved - block.used) / block.size;
  }

  /** Null if no block has a take of at most so many jobs left. */
  bookFromBlock(jobsMax: number): Booking | null {
    if (this.#block === null || this.#entry === null) return null;
    const { baseVersion, size, reserved, used } = this.#block;
    // The last condition fails if a worker with a higher rate has begun the block.
    if (size > jobsMax || used === reserved || reserved - used > this.jobs) return null;
    const { key, createRevision } = this.#entry;
    const stampedMs = Date.now();
    const takes: Take[] = [
      [baseVersion, size],
      [stampedMs, reserved],
      ...this.#stored.takes.slice(2),
    ];
    const value = encode({ ...this.#stored, takes });
    const start = value.slice(0, value.indexOf(']') + 1);
    const compares: Condition[] = [
      { key, createRevision },
      { key, is: 'greater', value: start },
      { key, is: 'less', value: `${start}~`, version: baseVersion + reserved / size },
    ];
    // The values of a block differ only in the time, which must not go back.
    const txn = {
      compares: [{ key, is: 'less', value } as const],
      success: [this.#put(value)],
      failure: [{ append: key, value: '' }],
    };
    return { jobs: size, compares, step: { txn }, stampedMs, isFromBlock: true };
  }

  /**
   * A take that an outage has delayed bears an old time, so the next jobs would follow at once.
   * This corrects the time. False if another worker has relied on it: the jobs must then go back.
   */
  async confirm(
    booking: Booking,
    { jobs, revision }: { jobs: number; revision: number },
  ): Promise<boolean> {
    const context = this.#context;
    const lateMs = Math.max(LATE_TAKE_MS_MIN, this.#rate.perMs / 10);
    if (jobs === 0 || Date.now() - booking.stampedMs < lateMs) return true;
    const { compares, step } = (booking.isFromBlock ? this.bookFromBlock(booking.jobs) : null) ?? {
      compares: [{ key: context.keys.rate, is: 'less', modRevision: revision + 1 } as const],
      step: this.#record({ jobs, reserved: 0 }),
    };
    return (await write(context, { compares, success: [step] })).succeeded;
  }

  /**
   * The write that frees one start for each of these times of a booking. Null if none counts any
   * more. An entry has the time of its last take, so the oldest one that is not earlier is safe.
   */
  refund(stampsMs: readonly number[]): TxnRequest | null {
    const counted = stampsMs.filter((ms) => ms > Date.now() - this.#rate.perMs);
    if (counted.length === 0 || this.#recent.length === 0) return null;
    const left = this.#recent
      .map(([wallMs, jobs]) => ({ wallMs, jobs }))
      .sort((a, b) => a.wallMs - b.wallMs);
    for (const stampedMs of counted) {
      const take = left.find(({ wallMs, jobs }) => wallMs >= stampedMs && jobs > 0);
      if (take !== undefined) take.jobs--;
    }
    const takes = left.flatMap(({ wallMs, jobs }): Take[] => (jobs > 0 ? [[wallMs, jobs]] : []));
    return { compares: [this.#unchanged], success: [this.#put(encode({ takes }))] };
  }

  get #unchanged(): Condition {
    return { key: this.#context.keys.rate, modRevision: this.revision };
  }

  /** Records a take now. It begins a block if `reserved` leaves room for another take. */
  #record({ jobs, reserved }: { jobs: number; reserved: number }): Step {
    const nowMs = Date.now();
    if (reserved <= jobs) {
      const takes = withTake(this.#recent, [nowMs, jobs], this.#rate);
      return this.#put(encode({ takes }));
    }
    const takes: Take[] = [[this.#entry?.version ?? 0, jobs], [nowMs, reserved], ...this.#recent];
    return this.#put(encode({ takes, hasBlock: true }));
  }

  #put(value: string): Step {
    return {
      put: this.#context.keys.rate,
      value,
      ttlMs: this.#rate.perMs + RECIPE_LIMITS.ttlMsMin,
    };
  }
}

/** One worker's use of the rate. It also frees the starts of jobs that then did not begin. */
export class RateAccount {
  readonly #context: WorkerContext;
  readonly rate: Rate;
  /** The time of the booking, by the entry of a taken job. */
  readonly #stamps = new WeakMap<object, number>();
  /** The refunds that share the next write. */
  readonly #waiting: number[] = [];
  #written = Promise.resolve();
  /** Aborts after the next refund. */
  #next = new AbortController();

  constructor(context: WorkerContext, rate: Rate) {
    this.#context = context;
    this.rate = rate;
  }

  /** If the rate allows no job, it waits until that may have changed, and returns null. */
  async next(signal: AbortSignal): Promise<RateBudget | null> {
    const refunded = this.#next.signal;
    const budget = await this.#read(signal);
    if (budget.jobs > 0) return budget;
    const { clock } = this.#context;
    await unlessCut(signal, refunded, (either) => sleepUntil(clock, budget.freedMs, either));
    return null;
  }

  /** Waits until the rate allows one start, and counts it. @throws the reason of the signal. */
  async bookOne(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    for (let losses = 0; ;) {
      signal.throwIfAborted();
      const allowance = await this.next(signal);
      if (allowance === null) continue;
      const booking = allowance.book({ ready: 1, room: 1 });
      const request = { compares: booking.compares, success: [booking.step] };
      const { succeeded, revision } = await write(context, request);
      if (succeeded && (await allowance.confirm(booking, { jobs: 1, revision }))) return;
      const windowMs = backoffMs(losses++, RACE_PAUSE);
      await sleepOrThrow(context.clock, context.random() * windowMs, signal);
    }
  }

  noteTake(entries: readonly Entry[], { stampedMs }: Booking): void {
    for (const entry of entries) this.#stamps.set(entry, stampedMs);
  }

  /** Does nothing for a second time. */
  async refund(entry: object): Promise<void> {
    const stampedMs = this.#stamps.get(entry);
    if (stampedMs === undefined) return;
    this.#stamps.delete(entry);
    if (this.#waiting.push(stampedMs) === 1)
      this.#written = this.#written.then(() => this.#write());
    await this.#written;
  }

  async #read(signal?: AbortSignal): Promise<RateBudget> {
    const entry = await accessOf(this.#context, signal).get(this.#context.keys.rate);
    return new RateBudget(this.#context, this.rate, entry);
  }

  async #write(): Promise<void> {
    let stampsMs: number[] | undefined;
    for (let tries = 0; tries < RACE_TRIES_MAX; tries++) {
      const budget = await this.#read();
      stampsMs ??= this.#waiting.splice(0);
      const request = budget.refund(stampsMs);
      if (request === null || (await write(this.#context, request)).succeeded) break;
    }
    this.#next.abort();
    this.#next = new AbortController();
  }
}

function blockOf({ takes: [first, second], hasBlock }: StoredRate, version: number): Block | null {
  if (hasBlock !== true || first === undefined || second === undefined) return null;
  const [baseVersion, size] = first;
  const [lastMs, reserved] = second;
  // After an undo or an import, the version may no longer fit.
  const used =
    version > baseVersion ? Math.min((version - baseVersion) * size, reserved) : reserved;
  return { baseVersion, size, reserved, used, lastMs };
}

/** Close takes share an entry, which has the later time. */
function withTake(takes: readonly Take[], [wallMs, jobs]: Take, { perMs }: Rate): Take[] {
  const slotOf = (ms: number): number => Math.floor((ms * RATE_ENTRIES) / perMs);
  const close = takes.find(([ms]) => slotOf(ms) === slotOf(wallMs));
  const [closeMs, closeJobs] = close ?? [wallMs, 0];
  return [...takes.filter((take) => take !== close), [Math.max(closeMs, wallMs), closeJobs + jobs]];
}
