import { encodeHolder } from '../../api/index.ts';
import { expected } from '../arguments.ts';
import type { CallOptions } from '../options.ts';
import { Candidacy, type CandidacyOptions, type Candidate } from './candidacy.ts';

/** Options of `clerk.lock`. */
export interface LockOptions extends CandidacyOptions {
  /** The dashboard shows this name. Default: none. */
  readonly holder?: string;
}

/**
 * A held lock. Its key stays first in the lock's queue while its lease lives.
 *
 * A lease alone cannot guarantee mutual exclusion. The holder may pause past the expiry, and then
 * continue as if it held the lock. So pass `fencingToken` to the protected resource, which must
 * refuse a token smaller than one it has seen. Within Quorate, add `condition` to each transaction
 * under the lock.
 */
export class Lock extends Candidacy {
  /**
   * Releases the lock to the next waiter. Safe to call twice, or after losing the lock.
   * @throws KvError if the release is not confirmed. Its own lease then expires. On a lease of the
   *   caller's, the clerk keeps trying.
   */
  release(): Promise<void> {
    return this.leave();
  }
}

/** Waits for a lock. @throws KvError as `Candidacy.reach`. */
export async function acquireLock(
  candidate: Candidate,
  name: string,
  options: LockOptions,
): Promise<Lock> {
  return await Lock.reach(candidate, { name, value: noteOf(options.holder) }, options);
}

/** Takes a free lock. @throws KvError as `Candidacy.take`. */
export async function takeLock(
  candidate: Candidate,
  name: string,
  { holder, ...options }: LockOptions & CallOptions,
): Promise<Lock | null> {
  return await Lock.take(candidate.clerk, name, options, noteOf(holder));
}

/** The default must stay empty, because `withLock` of version 0.1 expects that of any clerk. */
function noteOf(holder = ''): string {
  if (typeof holder !== 'string') throw expected('holder', 'a string', holder);
  return encodeHolder({ holder });
}
