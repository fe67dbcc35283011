import { KvError } from '../api/index.ts';
import type { Clerk } from '../client/index.ts';
import { check, checkClerk, checkOptions, FUNCTION, integer, NAME, segment } from './arguments.ts';
import { hasCode } from './failures.ts';
import {
  type Held,
  HOLD_RULES,
  type Hold,
  type HoldOptions,
  holding,
  lostError,
  patiently,
  release,
} from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/*
 * Each caller puts a key on its own lease. It has a permit when fewer than `permits` older keys
 * exist. That number can only fall, so a waiter reads the queue once and then counts deletions.
 */

/** Options of `semaphore`. */
export interface SemaphoreOptions extends HoldOptions {
  /** Callers that may work at the same time; from 1. */
  readonly permits: number;
}

interface Queue {
  readonly what: string;
  readonly prefix: string;
  readonly permits: number;
}

const PERMITS = integer(1);

/**
 * Waits for a permit in order of arrival, runs `work` one time and returns the permit.
 * @throws the work's error; KvError LEASE_LOST if the lease ended during the wait, or before the
 *   work failed; the reason of an aborted signal.
 */
export async function semaphore<T>(
  clerk: Clerk,
  name: string,
  work: (held: Held) => T | Promise<T>,
  options: SemaphoreOptions,
): Promise<T> {
  checkClerk('semaphore', clerk);
  check('semaphore: name', name, NAME);
  check('semaphore: work', work, FUNCTION);
  checkOptions('semaphore', options ?? {}, { ...HOLD_RULES, permits: PERMITS });
  check('semaphore: permits', options?.permits, PERMITS);
  const what = `semaphore ${JSON.stringify(name)}`;
  const queue = { what, prefix: `semaphore/${segment(name)}/`, permits: options.permits };
  try {
    const hold = await enter(clerk, queue, options);
    return await holding(clerk, hold, options.signal, async (held) => {
      await awaitPermit(clerk, queue, hold, held.signal);
      held.signal.throwIfAborted();
      return await work(held);
    });
  } catch (error) {
    options.signal?.throwIfAborted();
    throw error;
  }
}

async function enter(clerk: Clerk, { what, prefix }: Queue, options: HoldOptions): Promise<Hold> {
  const calls = patiently(options.signal);
  const ttlMs = options.leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs;
  const lease = await clerk.lease({ ttlMs, ...calls });
  const key = `${prefix}${lease.id.toString(16)}`;
  try {
    const { revision } = await clerk.put(key, '', { lease: lease.id, ...calls });
    return { what, key, value: '', lease, fencingToken: revision };
  } catch (error) {
    await release(lease);
    throw hasCode(error, 'LEASE_NOT_FOUND') ? lostError(what) : error;
  }
}

async function awaitPermit(
  clerk: Clerk,
  queue: Queue,
  hold: Hold,
  signal: AbortSignal,
): Promise<void> {
  const { what, prefix, permits } = queue;
  const upToOwn = { maxCreateRevision: hold.fencingToken, keysOnly: true, ...patiently(signal) };
  for (;;) {
    const { revision, entries } = await clerk.range({ prefix }, upToOwn);
    const blocker = entries.find((entry) => entry.lease === undefined);
    if (blocker !== undefined) {
      const said = `the key ${JSON.stringify(blocker.key)} has no lease and takes a permit forever`;
      throw new KvError('INVALID_ARGUMENT', `${what}: ${said}; delete it, or use another name`);
    }
    const keys = new Set(entries.map((entry) => entry.key));
    if (!keys.has(hold.key)) throw lostError(what);
    if (keys.size <= permits) return;
    try {
      const watch = await clerk.watch({ prefix }, { fromRevision: revision + 1, signal });
      for await (const { events } of watch) {
        for (const event of events) if (event.type === 'delete') keys.delete(event.key);
        // A watch can lag. The next read confirms that the own key still exists.
        if (keys.size <= permits || !keys.has(hold.key)) break;
      }
    } catch (error) {
      if (!hasCode(error, 'COMPACTED')) throw error;
    }
  }
}
