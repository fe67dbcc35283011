import { KvError } from '../../api/index.ts';
import { warnOnce } from '../../io/index.ts';
import { expected, expectSignal } from '../arguments.ts';
import type { Condition } from '../request.ts';
import type { Bytes } from '../text.ts';
import type { Holder } from './holder.ts';
import type { Entrant } from './key-queue.ts';
import type { Lease } from './lease.ts';
import type { LeasedKey } from './leased-key.ts';

/** Options of locks and elections. */
export interface CandidacyOptions {
  /** Time to live, in milliseconds, of a lease that is granted for this and revoked with it. */
  readonly ttlMs?: number;
  /**
   * An existing lease to use instead, which is not revoked. A lease can hold one place per queue.
   */
  readonly lease?: Lease;
  /** Cancels the wait, and has no effect afterwards. Default: wait indefinitely. */
  readonly signal?: AbortSignal;
}

/** The front place in a queue. Base class of `Lock` and `Leadership`. */
export class Candidacy {
  readonly name: string;
  /** The key in the queue: NAME/LEASE, as with etcd's clients. */
  readonly key: string;
  /** The key's create revision. It is larger than the token of every earlier holder. */
  readonly fencingToken: number;
  readonly lease: Lease;
  readonly #clerk: Holder['clerk'];
  readonly #held: LeasedKey;

  /** Use `clerk.lock` and `clerk.elect`. */
  constructor({ clerk }: Holder, name: string, held: LeasedKey) {
    this.name = name;
    this.key = held.key;
    this.fencingToken = held.token;
    this.lease = held.lease;
    this.#clerk = clerk;
    this.#held = held;
  }

  /** A transaction condition that is true while this place is held. */
  get condition(): Condition {
    return this.#held.fence;
  }

  /** Aborted when the place is lost (LEASE_LOST, CLOSED), but not when it is released. */
  get signal(): AbortSignal {
    return this.#held.lost;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }

  /** Releases the place. Safe to call twice. @throws KvError if the release is not confirmed. */
  protected leave(): Promise<void> {
    return this.#held.release();
  }

  /** Puts another value on the key. @throws KvError LEASE_LOST when the place is lost. */
  protected async change(value: Bytes): Promise<void> {
    const put = { put: this.key, value, lease: this.lease.id };
    const { succeeded } = await this.#clerk.txn({ compares: [this.condition], success: [put] });
    if (!succeeded) throw this.#held.lose();
  }
}

/**
 * @throws KvError INVALID_ARGUMENT for a name like `undefined`, which buggy callers would share.
 */
export function checkQueueName(name: string): void {
  // Allow numbers and the like. They convert to distinct text, and existing programs may pass them.
  if (name == null || String(name).startsWith('[object ')) throw expected('name', 'a string', name);
  // Redlock takes a list of resources here. Released programs may use one as a compound name.
  if (Array.isArray(name) && name.length > 1) {
    const said = 'an array is joined into a single name, so its elements are not locked';
    warnOnce('QUORATE_ARRAY_NAME', `name: ${said}; take one lock for each, or pass a string`);
  }
}

/** @throws KvError INVALID_ARGUMENT */
export function entrantOf(
  kind: 'lock' | 'election',
  name: string,
  value: Bytes,
  { ttlMs, lease, signal }: CandidacyOptions,
): Entrant {
  checkQueueName(name);
  expectSignal(signal);
  if (lease != null && lease.signal === undefined) {
    const said = `${name}: lease: expected what clerk.lease() gives, not its id`;
    throw new KvError('INVALID_ARGUMENT', said);
  }
  const what = `${kind} "${name}"`;
  return { name, value, permits: 1, what, ttlMs, lease: lease ?? undefined, signal };
}
