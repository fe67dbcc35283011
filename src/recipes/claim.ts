import { KvError } from '../api/index.ts';
import type { CallOptions, Clerk, Entry, Transaction } from '../client/index.ts';
import { messageOf } from './failures.ts';
import { type Hold, release } from './holding.ts';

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

/** Claims a task unless its key exists. The caller must release the lease of a hold. */
export async function claim(clerk: Clerk, task: Task, calls: CallOptions): Promise<Claim> {
  const { what, key, fingerprint } = task;
  const read = await clerk.range(key, calls);
  if (read.entries[0] !== undefined) return claimOf(task, read.entries[0], read.revision);
  const lease = await clerk.lease({ ttlMs: task.leaseTtlMs, ...calls });
  const running: Stored = { state: 'running', owner: lease.id.toString(16), fingerprint };
  const value = JSON.stringify(running);
  let hold: Hold | null = null;
  try {
    const put = await clerk.putIfAbsent(key, value, { lease: lease.id, ...calls });
    if (put.current !== null) return claimOf(task, put.current, put.revision);
    hold = { what, key, value, lease, fencingToken: put.revision };
    return { state: 'claimed', hold };
  } finally {
    if (hold === null) await release(lease);
  }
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
