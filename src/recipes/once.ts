import { createHash } from 'node:crypto';
import { KvError } from '../api/index.ts';
import type { Clerk } from '../client/index.ts';
import { simulator } from '../io/index.ts';
import { unreachable } from '../lib/index.ts';
import { check, checkClerk, checkOptions, FUNCTION, KEEP, NAME, STRING } from './arguments.ts';
import { claim, putAnswer, type Task } from './claim.ts';
import { hasCode, isInterruption } from './failures.ts';
import { HOLD_RULES, type HoldOptions, holding, patiently, type Run } from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of `once`. */
export interface OnceOptions extends HoldOptions {
  /** The answer is kept at least so long. From 2,000; default 24 hours. */
  readonly keepMs?: number;
  /** The work's input as text. A call with the same key and another fingerprint is refused. */
  readonly fingerprint?: string;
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
  checkOptions('once', options, { ...HOLD_RULES, keepMs: KEEP, fingerprint: STRING });
  const { fingerprint, signal } = options;
  const task: Task = {
    what: `once ${JSON.stringify(key)}`,
    key: `once/${key}`,
    fingerprint:
      fingerprint === undefined ? null : createHash('sha256').update(fingerprint).digest('hex'),
    leaseTtlMs: options.leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs,
    keepMs: options.keepMs ?? RECIPE_LIMITS.keepMs,
  };
  let runs = 0;
  for (let attempts = 1; ; attempts++) {
    let workSignal: AbortSignal | null = null;
    const attempt = (run: Omit<Run, 'run'>): T | Promise<T> => {
      workSignal = run.signal;
      return simulator.watched('once', work)({ ...run, run: ++runs });
    };
    try {
      return (await answerOf(clerk, task, attempt, signal)) as T;
    } catch (cause) {
      signal?.throwIfAborted();
      if (!isInterruption(cause, workSignal)) throw cause;
      if (attempts < RECIPE_LIMITS.attemptsMax) continue;
      const said = `${task.what}: interrupted ${attempts} times; raise leaseTtlMs and call again`;
      throw new KvError(cause.outcome === 'unknown' ? cause.code : 'LEASE_LOST', said, { cause });
    }
  }
}

async function answerOf(
  clerk: Clerk,
  task: Task,
  work: (run: Omit<Run, 'run'>) => unknown,
  callerSignal: AbortSignal | undefined,
): Promise<unknown> {
  for (;;) {
    const found = await claim(clerk, task, patiently(callerSignal));
    switch (found.state) {
      case 'done':
        return found.answer;
      case 'claimed':
        return await holding(
          clerk,
          found.hold,
          callerSignal,
          ({ atomically, signal, fencingToken }) =>
            atomically(async (tx) => putAnswer(tx, task, await work({ tx, signal, fencingToken }))),
        );
      case 'running':
        await awaitChange(clerk, task.key, found.revision + 1, callerSignal);
        break;
      case 'mismatch': {
        const said = 'the key was used with another fingerprint; give new input a new key';
        throw new KvError('INVALID_ARGUMENT', `${task.what}: ${said}`);
      }
      default:
        unreachable(found);
    }
  }
}

/** Also returns after a compaction, because the change may be in the compacted history. */
async function awaitChange(
  clerk: Clerk,
  key: string,
  fromRevision: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  try {
    for await (const _ of await clerk.watch(key, { fromRevision, ...patiently(signal) })) return;
  } catch (error) {
    if (!hasCode(error, 'COMPACTED')) throw error;
  }
}
