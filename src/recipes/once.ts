import { createHash } from 'node:crypto';
import { KvError } from '../api/index.ts';
import type { Clerk } from '../client/index.ts';
import {
  holderOf,
  mayEnterAgain,
  traitsOf,
  untilChange,
  warnOfSelfWait,
} from '../client/internal.ts';
import { simulator, type Timer } from '../io/index.ts';
import {
  check,
  checkClerk,
  checkOptions,
  FUNCTION,
  KEEP,
  NAME,
  STRING,
  TIMEOUT,
} from './arguments.ts';
import { type Claim, claim, putAnswer, type Task } from './claim.ts';
import {
  type Held,
  HOLD_RULES,
  type HoldOptions,
  holding,
  inScope,
  type Run,
  withoutTimeout,
} from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';
import { Attempts, runInTime, warnIfStopped } from './runner.ts';

/** Options of `once`. */
export interface OnceOptions extends HoldOptions {
  /** The answer is kept at least so long. From 2,000; default 24 hours. */
  readonly keepMs?: number;
  /** The work's input as text. A call with the same key and another fingerprint is refused. */
  readonly fingerprint?: string;
  /** A slower run stores nothing, and the call rejects with a TimeoutError. Default: no limit. */
  readonly timeoutMs?: number;
}

/**
 * Gives every caller of a key the same answer, as JSON returns it. One caller runs `work` and the
 * others wait. Writes to `tx` commit with the answer, exactly once. The function itself can run
 * again after a crash, a pause or a conflict, so external effects must be idempotent.
 * @throws the work's error, and stores nothing; KvError INVALID_ARGUMENT for another fingerprint;
 *   KvError LEASE_LOST after five interrupted attempts; the reason of an aborted signal.
 */
export async function once<T>(
  clerk: Clerk,
  key: string,
  work: (run: Run) => T | Promise<T>,
  options: OnceOptions = {},
): Promise<T> {
  checkClerk('once', clerk);
  check('once: key', key, NAME);
  check('once: work', work, FUNCTION);
  checkOptions('once', options, {
    ...HOLD_RULES,
    keepMs: KEEP,
    fingerprint: STRING,
    timeoutMs: TIMEOUT,
  });
  const { fingerprint, signal, timeoutMs } = options;
  const task: Task = {
    what: `once ${JSON.stringify(key)}`,
    key: `once/${key}`,
    fingerprint:
      fingerprint === undefined ? null : createHash('sha256').update(fingerprint).digest('hex'),
    leaseTtlMs: options.leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs,
    keepMs: options.keepMs ?? RECIPE_LIMITS.keepMs,
  };
  const [attempts, limit] = [new Attempts(), { what: task.what, timeoutMs }];
  const commit = ({ atomically, signal: held, fencingToken }: Held): Promise<unknown> =>
    atomically(async (tx) => {
      const run = { tx, fencingToken, run: ++attempts.runs };
      const answer = await runInTime(limit, held, run, simulator().watched('once', work));
      warnIfStopped(task.what, held);
      return putAnswer(tx, task, answer);
    });
  try {
    for (;;) {
      const found = await claimOrAnswer(clerk, task, signal);
      if (found.state === 'done') return found.answer as T;
      try {
        return (await inScope(task.what, found.key, () =>
          holding(clerk, found.key, signal, async (held) => {
            const answer = await commit(held);
            found.key.replaced();
            return answer;
          }),
        )) as T;
      } catch (error) {
        const { blame, retry } = traitsOf(error);
        const isLost = blame === 'lease' && found.key.lost.aborted;
        // Unlike a schedule, this recipe has a caller, who learns of a full store or of conflicts.
        if (!isLost && (blame !== 'store' || retry === 'space' || retry === 'never')) throw error;
        const final = attempts.count(task.what, error);
        if (final !== null) throw final;
        if (!isLost) await attempts.pause(signal);
      }
    }
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  }
}

/** Waits while another caller has the claim. */
async function claimOrAnswer(
  clerk: Clerk,
  task: Task,
  signal: AbortSignal | undefined,
): Promise<Extract<Claim, { state: 'claimed' | 'done' }>> {
  const { core } = holderOf(clerk);
  for (let stall: Timer | null = null; ; ) {
    try {
      const found = await claim(clerk, task, withoutTimeout(signal));
      if (found.state === 'done' || found.state === 'claimed') return found;
      if (found.state === 'mismatch') {
        const said = 'the key was used with another fingerprint; give new input a new key';
        throw new KvError('INVALID_ARGUMENT', `${task.what}: ${said}`);
      }
      stall = warnOfSelfWait(core, task.what, (held) => held === core.waiters.scope + task.key);
      await untilChange(clerk, { span: task.key, after: found.revision, signal }, () => true);
    } catch (error) {
      if (signal?.aborted === true || !mayEnterAgain(error)) throw error;
    } finally {
      stall?.cancel();
    }
  }
}
