import { repeatEvery, type Timer } from '../../../io/index.ts';
import { deferred } from '../../../lib/index.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { WorkerContext } from './context.ts';

/*
 * The slots of `concurrency`. A run in the pause of a step lends its slot to other jobs, and stays
 * in memory. A suspension would free the slot too, but it would skip the handler's `finally`.
 *
 *   take ──▶ holds ──lend──▶ has lent ──reclaim──▶ waits ──a slot is free──▶ holds
 *
 * If only one slot is free, waiting runs and new jobs get it in turn, so neither side starves.
 */

/** The slot of one run. */
export interface Slot {
  /** False if too many runs have lent theirs. The run should then leave the worker. */
  lend(): boolean;
  /** Null if the run holds a slot now. An urgent run gets one beyond `concurrency`. */
  reclaim(isUrgent: boolean): Promise<void> | null;
}

/** What the slots must know of their worker. */
interface Owner<Run> {
  /** The free slots that are promised to jobs of a take. */
  readonly promised: () => number;
  readonly hasNewJobs: () => boolean;
  readonly isInStep: () => boolean;
  readonly onLent: () => void;
  /** These runs have waited long behind running steps. */
  readonly onOverdue: (runs: Run[]) => void;
}

interface Return {
  readonly sinceMs: number;
  readonly promise: Promise<void>;
  readonly resolve: () => void;
}

export class Slots<Run> {
  /** The runs that hold a slot, with the time at which they got it. */
  readonly holders = new Map<Run, number>();
  readonly #context: WorkerContext;
  readonly #owner: Owner<Run>;
  /** The runs without a slot, also those that want it back. */
  readonly #lenders = new Set<Run>();
  readonly #returns = new Map<Run, Return>();
  #isNewJobsTurn = false;
  #changedMs = 0;
  #keepsUntilMs = Number.NEGATIVE_INFINITY;
  /** Set while a run waits. */
  #timer: Timer | null = null;

  constructor(context: WorkerContext, owner: Owner<Run>) {
    this.#context = context;
    this.#owner = owner;
  }

  get free(): number {
    return Math.max(0, (this.#context.options.concurrency ?? 1) - this.holders.size);
  }

  get lent(): number {
    return this.#lenders.size;
  }

  /** Gives a free slot to a new run. */
  take(run: Run): void {
    this.#isNewJobsTurn = false;
    this.#hold(run);
  }

  of(run: Run): Slot {
    return { lend: () => this.#lend(run), reclaim: (isUrgent) => this.#reclaim(run, isUrgent) };
  }

  /** The run needs no slot any more. False if it has said so before. */
  release(run: Run): boolean {
    const wasKnown = this.holders.delete(run) || this.#lenders.delete(run);
    this.#endWait(run);
    this.serve();
    return wasKnown;
  }

  /** Gives free slots to waiting runs. Call it whenever an answer of the owner changes. */
  serve(): void {
    for (const run of this.#returns.keys()) {
      const isLast = this.free === 1;
      if (this.free <= this.#owner.promised()) return;
      if (isLast && this.#isNewJobsTurn && this.#owner.hasNewJobs()) return;
      this.#isNewJobsTurn ||= isLast;
      this.#hold(run);
    }
  }

  /** Ends all waiting, because the worker has ended. */
  close(): void {
    for (const run of this.#returns.keys()) this.#endWait(run);
  }

  #hold(run: Run): void {
    this.#changedMs = this.#context.clock.nowMs();
    this.holders.set(run, this.#changedMs);
    if (this.#lenders.delete(run)) this.#endWait(run);
  }

  #lend(run: Run): boolean {
    const { clock, options } = this.#context;
    const keeps = options.keepSlotInBackoff === true || clock.nowMs() < this.#keepsUntilMs;
    if (keeps || !this.holders.has(run)) return true;
    if (this.#lenders.size >= QUEUE_LIMITS.lentSlotsMax) return false;
    this.holders.delete(run);
    this.#lenders.add(run);
    this.serve();
    this.#owner.onLent();
    return true;
  }

  #reclaim(run: Run, isUrgent: boolean): Promise<void> | null {
    if (!this.#lenders.has(run)) return null;
    const { clock, signal } = this.#context;
    if (isUrgent || signal.aborted) this.#hold(run);
    else if (!this.#returns.has(run)) {
      this.#returns.set(run, { sinceMs: clock.nowMs(), ...deferred<void>() });
      this.#timer ??= repeatEvery(clock, QUEUE_LIMITS.slotWaitMs / 2, () => this.#look());
      this.serve();
    }
    return this.#returns.get(run)?.promise ?? null;
  }

  #endWait(run: Run): void {
    this.#returns.get(run)?.resolve();
    if (!this.#returns.delete(run) || this.#returns.size > 0) return;
    this.#timer?.cancel();
    this.#timer = null;
  }

  /**
   * If all holders stand still outside steps, they may wait for a connection that a paused handler
   * has borrowed. Only that handler can end the deadlock.
   */
  #look(): void {
    const { slotWaitMs, slotStallMs, keepSlotsMs } = QUEUE_LIMITS;
    const nowMs = this.#context.clock.nowMs();
    const overdue = [...this.#returns].filter(([, { sinceMs }]) => nowMs - sinceMs >= slotWaitMs);
    const [first] = overdue;
    if (first === undefined || this.free > 0) return;
    if (this.#owner.isInStep()) return this.#owner.onOverdue(overdue.map(([run]) => run));
    const [run, { sinceMs }] = first;
    if (nowMs - Math.max(sinceMs, this.#changedMs) < slotStallMs) return;
    this.#keepsUntilMs = nowMs + keepSlotsMs;
    this.#hold(run);
    const said = `all handlers have stood still outside steps for ${slotStallMs / 1_000} seconds`;
    const cause = 'they may need what a paused job holds, so it goes on beyond concurrency';
    const advice = 'take and release connections inside a step, or set keepSlotInBackoff';
    const kind = { type: 'QuorateWarning', code: 'QUORATE_STALL' };
    process.emitWarning(`${this.#context.keys.what}: ${said}; ${cause}: ${advice}`, kind);
  }
}
