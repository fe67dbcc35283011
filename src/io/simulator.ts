import type { Clock } from './clock.ts';
import type { Disk } from './disk.ts';
import type { Network } from './network.ts';
import type { Random } from './random.ts';

/** A call that a simulator tells in its story, and at which it aims faults. */
export interface WatchedCall {
  readonly method: string;
  /** Undefined for a read. */
  readonly argument: unknown;
  readonly answer: Promise<unknown>;
}

/** One process of a simulated application. */
export interface SimulatedProcess {
  readonly io: { clock: Clock; disk: Disk; network: Network; random: Random };
  watch(call: WatchedCall): void;
}

/** A job queue, as far as a simulator reads it. */
export interface WatchedQueue {
  readonly what: string;
  /** The prefix of its keys, without a namespace. */
  readonly root: string;
  /** A put below this prefix sends an event. The job's id and the event's name follow. */
  readonly notices: string;
  summary(): Promise<Record<'ready' | 'running' | 'delayed', number> & { isPaused: boolean }>;
  list(
    state: 'ready' | 'running' | 'delayed',
    options: { limit: number },
  ): Promise<{ jobs: readonly { id: string; dueAt: Date | null }[] }>;
}

/** A call of `schedule`, as far as a simulator reads it. */
export interface WatchedSchedule {
  readonly what: string;
  /** The first due time after `afterMs`. Null if there is none, or if the call has ended. */
  nextDueMs(afterMs: number): number | null;
}

/**
 * Lets a public entry that takes no `Io` run unchanged in `quorate/sim`, without loading it. A
 * running simulation replaces these functions.
 */
export const simulator = {
  /** The process to which the running code belongs; null in the real world. */
  currentProcess(): SimulatedProcess | null {
    return null;
  },
  /** Lets a simulation see the runs and errors of a handler, which a recipe may catch. */
  watched<F extends (...given: never[]) => unknown>(_what: string, handler: F): F {
    return handler;
  },
  /** The same for a schedule, to whose due times the simulation skips. */
  scheduled<F extends (...given: never[]) => unknown>(_schedule: WatchedSchedule, work: F): F {
    return work;
  },
  /** The same for a worker, whose jobs the simulation also waits for. */
  worker<F extends (...given: never[]) => unknown>(_queue: WatchedQueue, handler: F): F {
    return handler;
  },
};
