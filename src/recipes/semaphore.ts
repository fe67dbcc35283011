import type { Clerk, ValueAs } from '../client/index.ts';
import { check, checkOptions, FUNCTION, integer, NAME, segment } from './arguments.ts';
import { contextOf } from './context.ts';
import { holdOnce } from './exclusive.ts';
import { type Held, HOLDER_RULES, type HolderOptions } from './holding.ts';

/** Options of `semaphore`. */
export interface SemaphoreOptions extends HolderOptions {
  /** Callers that may work at the same time; from 1. */
  readonly permits: number;
}

const PERMITS = integer(1);

/**
 * Waits for a permit in order of arrival, runs `work` one time and returns the permit.
 * @throws as `withLock`.
 */
export async function semaphore<T, D extends ValueAs = 'text'>(
  clerk: Clerk<D>,
  name: string,
  work: (held: Held<D>) => T | Promise<T>,
  options: SemaphoreOptions,
): Promise<T> {
  const context = contextOf('semaphore', clerk);
  check('semaphore: name', name, NAME);
  check('semaphore: work', work, FUNCTION);
  checkOptions('semaphore', options ?? {}, { ...HOLDER_RULES, permits: PERMITS });
  check('semaphore: permits', options?.permits, PERMITS);
  const what = `semaphore ${JSON.stringify(name)}`;
  return await holdOnce(context, { what, name: `semaphore/${segment(name)}` }, work, options);
}
