import { KvError } from '../api/index.ts';
import type { CallOptions, Clerk, Entry, Transaction } from '../client/index.ts';
import { ClaimLease } from './claim-lease.ts';
import { hasCode, messageOf } from './failures.ts';
import type { Hold } from './holding.ts';

/*
 * One key records a task:
 *
 *   missing ──claim──▶ running (on the worker's lease) ──commit──▶ done (for keepMs)
 *      ▲─── the work fails, or the lease expires ───┘
 */

/** Work that gets one answer. */
export interface Task {
  /** Names the task in errors. */
  readonly what: string;
  readonly key: string;
  /** Hash of the input; null if the caller gave none. */
  readonly fingerprint: string | null;
  readonly leaseTtlMs: number;
  readonly keepMs: number;
}

/** The key's value, as JSON. `owner` makes the value of each claim unique. */
type Stored = Pick<Task, 'fingerprint'> &
  (
    | { readonly state: 'running'; readonly owner: string }
    | { readonly state: 'done'; readonly answer: unknown }
  );

/** `running`: another caller held the claim at that revision. `mismatch`: the inputs differ. */
export type Claim =
  | { readonly state: 'claimed'; readonly hold: Hold }
  | { readonly state: 'running'; readonly revision: number }
  | { readonly state: 'done'; readonly answer: unknown }
  | { readonly state: 'mismatch' };

/** Claims a task unless its key exists. The caller must pass a hold to `holding`. */
export async function claim(clerk: Clerk, task: Task, calls: CallOptions): Promise<Claim> {
  const read = await clerk.range(task.key, calls);
  if (read.entries[0] !== undefined) return claimOf(task, read.entries[0], read.revision);
  const young = ClaimLease.young(clerk, task.leaseTtlMs);
  try {
    if (young !== null) return await claimOn(young, clerk, task, calls);
  } catch (error) {
    // Somebody has revoked the lease, or it has a key that this user may no longer write.
    if (!hasCode(error, 'LEASE_NOT_FOUND', 'PERMISSION_DENIED')) throw error;
  }
  return await claimOn(await ClaimLease.grant(clerk, task.leaseTtlMs, calls), clerk, task, calls);
}

async function claimOn(
  shared: ClaimLease,
  clerk: Clerk,
  task: Task,
  calls: CallOptions,
): Promise<Claim> {
  const [{ what, key, fingerprint }, { lease }] = [task, shared];
  const running: Stored = { state: 'running', owner: shared.enter(), fingerprint };
  const value = JSON.stringify(running);
  const end = (isGone: boolean): Promise<void> => shared.leave(isGone ? null : { key, value });
  const sentMs = performance.now();
  const put = await clerk
    .putIfAbsent(key, value, { lease: lease.id, ...calls })
    .catch(async (error: unknown) => {
      await end(error instanceof KvError && error.outcome === 'notApplied');
      throw error;
    });
  if (put.current !== null) {
    await end(true);
    return claimOf(task, put.current, put.revision);
  }
  const isFresh = performance.now() - sentMs < lease.ttlMs / 2;
  return {
    state: 'claimed',
    hold: { what, key, value, lease, fencingToken: put.revision, isFresh, end },
  };
}

/**
 * Replaces the claim with the answer. Returns the answer as later callers will read it.
 * @throws KvError INVALID_ARGUMENT if JSON cannot express the answer.
 */
export function putAnswer(tx: Transaction, task: Task, answer: unknown): unknown {
  const done: Stored = { state: 'done', answer, fingerprint: task.fingerprint };
  let text: string;
  try {
    text = JSON.stringify(done);
  } catch (cause) {
    const said = `${task.what}: the answer is not JSON, so nothing was stored`;
    throw new KvError('INVALID_ARGUMENT', `${said}: ${messageOf(cause)}`, { cause });
  }
  tx.put(task.key, text, { ttlMs: task.keepMs });
  return JSON.parse(text).answer;
}

function claimOf(task: Task, entry: Entry, revision: number): Claim {
  const stored = storedOf(task, entry);
  if (stored.fingerprint !== task.fingerprint) return { state: 'mismatch' };
  return stored.state === 'done' ? stored : { state: 'running', revision };
}

function storedOf({ what, key }: Task, { value, lease }: Entry): Stored {
  let cause: unknown;
  try {
    const stored: Stored | null = JSON.parse(value);
    // A claim without a lease would block its callers forever.
    if (stored?.state === 'done' || (stored?.state === 'running' && lease !== undefined)) {
      return stored;
    }
  } catch (error) {
    cause = error;
  }
  const said = `the key ${JSON.stringify(key)} holds other data; delete it, or use another key`;
  throw new KvError('INVALID_ARGUMENT', `${what}: ${said}`, { cause });
}
