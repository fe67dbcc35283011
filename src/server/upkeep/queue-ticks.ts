import type { Operation } from '../../api/index.ts';
import type { Clock, Timer } from '../../io/index.ts';
import { type KvStateMachine, nextMarkMs } from '../../kv/index.ts';
import { bytesKey } from '../../lib/index.ts';

/** The wall clock may jump, so no timer is longer. */
const LOOK_MS_MAX = 1_000;
/** The pause after a refusal, such as that of a full store. */
const REFUSED_PAUSE_MS = 200;
/** The queues that get a tick at once. Each tick may move a thousand jobs. */
const QUEUES_MAX = 16;
/** A tick lets only 126 jobs expire. With one in each round, busy workers could outrun expiry. */
const BACKLOG_TICKS = 8;

export interface QueueTickParts {
  readonly clock: Clock;
  readonly machine: () => Pick<KvStateMachine, 'queueTimes' | 'dueQueues' | 'logTimeMs'>;
  readonly leads: () => boolean;
  readonly logTimeMs: () => number;
  /** Runs an operation in the name of the cluster. */
  readonly run: (operation: Operation, done: (hasRun: boolean) => void) => void;
}

/**
 * The leader sends a `tick` to each queue whose upkeep is due. The state machine has no wall clock,
 * so the tick brings the leader's.
 */
export class QueueTicks {
  readonly #parts: QueueTickParts;
  #timer: { readonly atMs: number; readonly timer: Timer } | null = null;
  /** True while ticks are in the log, or during the pause after a refusal. */
  #isBusy = false;
  #isClosed = false;
  /** The queues and the log time of the last round of ticks. */
  #last = { roots: new Set<string>(), endMs: 0 };

  constructor(parts: QueueTickParts) {
    this.#parts = parts;
  }

  /** Call it after each entry. */
  look(): void {
    const { clock, machine, leads, logTimeMs } = this.#parts;
    if (this.#isBusy || this.#isClosed) return;
    const times = machine().queueTimes;
    if (times === null || !leads()) return;
    const untilEndMs = this.#entryMsFor(times.endMs) - logTimeMs();
    this.#wakeIn(Math.max(0, Math.min(times.dueMs - clock.wallMs(), untilEndMs, LOOK_MS_MAX)));
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.timer.cancel();
  }

  /** A restarted member continues from the log time of its last entry, so that must be recent. */
  #entryMsFor(endMs = Infinity): number {
    return endMs === Infinity ? endMs : nextMarkMs(this.#parts.machine().logTimeMs, endMs);
  }

  #wakeIn(delayMs: number): void {
    const { clock } = this.#parts;
    const atMs = clock.nowMs() + delayMs;
    if (this.#timer !== null && this.#timer.atMs <= atMs + 1) return;
    this.#timer?.timer.cancel();
    const timer = clock.setTimer(delayMs, () => {
      this.#timer = null;
      this.#isBusy = false;
      this.#tick();
    });
    this.#timer = { atMs, timer };
  }

  #tick(): void {
    const operations = this.#parts.leads() ? this.#dueOperations() : [];
    if (operations.length === 0) return this.look();
    this.#isBusy = true;
    let [left, wasRefused] = [operations.length, false];
    const done = (hasRun: boolean): void => {
      wasRefused ||= !hasRun;
      if (--left > 0 || this.#isClosed) return;
      if (wasRefused) this.#last.roots.clear();
      if (wasRefused) return this.#wakeIn(REFUSED_PAUSE_MS);
      this.#isBusy = false;
      this.look();
    };
    for (const operation of operations) this.#parts.run(operation, done);
  }

  #dueOperations(): Operation[] {
    const { clock, machine, logTimeMs } = this.#parts;
    const now = { dueMs: Math.floor(clock.wallMs()), endMs: logTimeMs() };
    const moves = [{ type: 'tick', wallMs: now.dueMs }] as const;
    const roots = machine().dueQueues(now, QUEUES_MAX);
    const behind = this.#queuesBehind();
    this.#last = { roots: new Set(roots.map((root) => bytesKey(root))), endMs: now.endMs };
    const ticks = roots.flatMap((root) => {
      const success = [{ type: 'jobs', root, moves }] as const;
      const tick: Operation = { type: 'txn', compares: [], success, failure: [] };
      return Array.from({ length: behind.has(bytesKey(root)) ? BACKLOG_TICKS : 1 }, () => tick);
    });
    if (ticks.length > 0) return ticks;
    return this.#entryMsFor(machine().queueTimes?.endMs) <= now.endMs ? [{ type: 'skip' }] : [];
  }

  /** The queues whose last ticks have left upkeep that was due then. */
  #queuesBehind(): Set<string> {
    const { roots, endMs } = this.#last;
    const due = this.#parts.machine().dueQueues({ dueMs: 0, endMs }, QUEUES_MAX);
    return roots.intersection(new Set(due.map((root) => bytesKey(root))));
  }
}
