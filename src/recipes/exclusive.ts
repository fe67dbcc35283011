import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk, LockOptions } from '../client/index.ts';
import { processName, simulator } from '../io/index.ts';
import { check, checkClerk, checkOptions, FUNCTION, NAME, STRING } from './arguments.ts';
import { isInterruption, whenThereIsRoom } from './failures.ts';
import {
  type Held,
  HOLD_RULES,
  HOLDER_RULES,
  type HolderOptions,
  type HoldOptions,
  holding,
} from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of `whileLeader`. */
export interface WhileLeaderOptions extends HoldOptions {
  /** `clerk.observe(name)` shows this text while the process leads. Default: `HOST:PID`. */
  readonly value?: string;
}

/**
 * Waits for `clerk.lock(name)`, runs `work` one time and releases the lock.
 * @throws the work's error; KvError LEASE_LOST if the work failed after the lock was lost; the
 *   reason of an aborted signal.
 */
export async function withLock<T>(
  clerk: Clerk,
  name: string,
  work: (held: Held) => T | Promise<T>,
  options: HolderOptions = {},
): Promise<T> {
  checkClerk('withLock', clerk);
  check('withLock: name', name, NAME);
  check('withLock: work', work, FUNCTION);
  checkOptions('withLock', options, HOLDER_RULES);
  try {
    const named = { ...queueOptions(options), holder: options.holder ?? processName() };
    const { key, lease, fencingToken } = await clerk.lock(name, named);
    const hold = { what: `lock ${JSON.stringify(name)}`, key, value: null, lease, fencingToken };
    return await holding(clerk, hold, options.signal, work);
  } catch (error) {
    options.signal?.throwIfAborted();
    throw error;
  }
}

/**
 * Runs `work` whenever this process leads the election `name`. If the leadership is lost, it aborts
 * the work's signal, waits for the work to end and campaigns again. It resigns and resolves when
 * `options.signal` is aborted, or when the work returns while it still leads.
 * @throws the error of work that failed while it led; KvError if the clerk is closed or refused.
 */
export async function whileLeader(
  clerk: Clerk,
  name: string,
  work: (held: Held) => unknown,
  options: WhileLeaderOptions = {},
): Promise<void> {
  checkClerk('whileLeader', clerk);
  check('whileLeader: name', name, NAME);
  check('whileLeader: work', work, FUNCTION);
  checkOptions('whileLeader', options, { ...HOLD_RULES, value: STRING });
  await lead(clerk, name, simulator.watched('whileLeader', work), options);
}

/** `whileLeader` for arguments that are already checked. */
export async function lead(
  clerk: Clerk,
  name: string,
  work: (held: Held) => unknown,
  options: WhileLeaderOptions,
): Promise<void> {
  const { signal, value = processName() } = options;
  const what = `leader of ${JSON.stringify(name)}`;
  for (;;) {
    let workSignal: AbortSignal | null = null;
    try {
      const { key, lease, fencingToken } = await whenThereIsRoom(what, signal, () =>
        clerk.elect(name, value, queueOptions(options)),
      );
      const hold = { what, key, value, lease, fencingToken };
      return await holding(clerk, hold, signal, async (held) => {
        workSignal = held.signal;
        await work(held);
        held.signal.throwIfAborted();
      });
    } catch (error) {
      if (signal?.aborted === true) return;
      if (!isInterruption(error, workSignal)) throw error;
    }
    await sleep(RECIPE_LIMITS.campaignPauseMs);
  }
}

function queueOptions({ leaseTtlMs, signal }: HoldOptions): LockOptions {
  return {
    ttlMs: leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs,
    ...(signal !== undefined && { signal }),
  };
}
