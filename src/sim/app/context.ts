import { AsyncLocalStorage } from 'node:async_hooks';
import type { Incarnation } from './incarnation.ts';

/** The simulated process to which the running code belongs. */
export const context = new AsyncLocalStorage<Incarnation | undefined>();

/** Runs code as part of no process, so that it gets real timers and real time. */
export function outside<T>(run: () => T): T {
  return context.run(undefined, run);
}
