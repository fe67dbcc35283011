import { KvError } from '../../api/index.ts';
import { expected, expectSignal } from '../arguments.ts';
import { keyText } from '../clarify.ts';
import type { Clerk } from '../clerk.ts';
import type { Core } from '../core.ts';
import { eitherOf } from '../either-signal.ts';
import { CLERK_LIMITS } from '../limits.ts';
import type { CallOptions } from '../options.ts';
import type { Condition, TxnRequest } from '../request.ts';
import type { Entry } from '../result.ts';
import type { Bytes } from '../text.ts';
import { type Lease, revocationOf } from './lease.ts';
import { besideOthers, forgetPlace, notePlace } from './places.ts';

/*
 * The queue behind locks and elections. It uses etcd's keys, so etcd's clients and ours share one
 * queue. A candidate puts NAME/LEASE (hexadecimal) once, attached to its lease. The oldest key is
 * at the front. Each waiter watches only the key before its own, so a release wakes one waiter. A
 * dead client's key expires with its lease.
 *
 * A key without a lease never expires and is taken as a mistake: `put backup/last` blocks the lock
 * `backup`. This clerk and the command line report such a key. For etcd's own calls (v3lockpb,
 * v3electionpb), a member waits as etcd does. Those callers expect no such error, and some block a
 * lock this way on purpose.
 */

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

/** A clerk, and the core below it. */
export interface Candidate {
  readonly clerk: Clerk;
  readonly core: Core;
}

/** A candidate and the queue that it enters. */
interface Entrance {
  readonly clerk: Clerk;
  readonly name: string;
  readonly key: string;
  readonly lease: Lease;
  /** True if the lease was granted for this candidacy. */
  readonly ownsLease: boolean;
}

interface Patience {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Oldest keys of a queue that are searched for one without a lease. */
const OLDEST = { limit: 100, sortBy: 'createRevision', keysOnly: true, as: 'bytes' } as const;
/** These calls need no deadline, because the signal and the lease bound them. */
const PATIENT = { timeoutMs: CLERK_LIMITS.timeoutMsMax };
/** A patient removal fails only if it is refused, or if its session ends. */
const LATE_REMOVALS_MAX = 3;

/** The front place in a queue. Base class of `Lock` and `Leadership`. */
export class Candidacy {
  readonly name: string;
  /** The key in the queue: NAME/LEASE, as with etcd's clients. */
  readonly key: string;
  /** The key's create revision. It is larger than the token of every earlier holder. */
  readonly fencingToken: number;
  readonly lease: Lease;
  readonly #clerk: Clerk;
  readonly #entrance: Entrance;
  #leaving: Promise<void> | null = null;

  /** Use `clerk.lock` and `clerk.elect`. */
  constructor(entrance: Entrance, createRevision: number) {
    this.#clerk = entrance.clerk;
    this.name = entrance.name;
    this.key = entrance.key;
    this.fencingToken = createRevision;
    this.lease = entrance.lease;
    this.#entrance = entrance;
  }

  /**
   * Enters the queue and waits to reach the front.
   * @throws KvError LEASE_LOST if the lease ends; CANCELLED_* if the signal aborts;
   *   INVALID_ARGUMENT if the queue already has this lease, or has a key without a lease.
   */
  static async reach<T extends Candidacy>(
    this: new (
      entrance: Entrance,
      createRevision: number,
    ) => T,
    { clerk, core }: Candidate,
    { name, value }: { readonly name: string; readonly value: Bytes },
    options: CandidacyOptions,
  ): Promise<T> {
    const { signal, ttlMs = CLERK_LIMITS.leaseTtlMs } = options;
    checkEntrance(name, options);
    const calls = signal === undefined ? {} : { signal };
    const lease = options.lease ?? (await clerk.lease({ ttlMs, ...PATIENT, ...calls }));
    const key = `${name}/${lease.id.toString(16)}`;
    const entrance = { clerk, name, key, lease, ownsLease: options.lease === undefined };
    const revoked = entrance.ownsLease ? undefined : revocationOf(lease);
    const either = eitherOf(lease.signal, revoked, signal);
    const patience = { ...PATIENT, signal: either.signal };
    const sentMs = core.clock.nowMs();
    let isTaken = false;
    try {
      const place = await core.waiters.entering(name, (mayBeEmpty) =>
        enter(entrance, { value, mayBeEmpty }, patience),
      );
      isTaken = place === null;
      if (place === null) throw takenError(entrance);
      const { createRevision, isFirst } = place;
      const candidacy = new this(entrance, createRevision);
      // After a late answer, the read tells whether the key is still there.
      const isRecent = core.clock.nowMs() - sentMs < lease.ttlMs / CLERK_LIMITS.keepAlivesPerLife;
      if (isFirst && isRecent && !either.signal.aborted) return candidacy;
      const ask = (): Promise<void> => candidacy.#awaitTurn(patience);
      await core.waiters.inTurn({ name, createRevision }, either.signal, ask);
      return candidacy;
    } catch (error) {
      const cause = revoked?.aborted && !signal?.aborted ? revoked.reason : lossOrError(error);
      await withdraw(entrance, isTaken);
      throw lease.signal.aborted ? lease.signal.reason : cause;
    } finally {
      either.release();
    }
  }

  /**
   * Takes the front of an empty queue; null if the queue is not empty. It never waits in the queue,
   * so it delays nobody.
   * @throws KvError as `reach`, and as a write.
   */
  static async take<T extends Candidacy>(
    this: new (
      entrance: Entrance,
      createRevision: number,
    ) => T,
    clerk: Clerk,
    name: string,
    options: CandidacyOptions & CallOptions,
    value = '',
  ): Promise<T | null> {
    checkEntrance(name, options);
    const { ttlMs = CLERK_LIMITS.leaseTtlMs, lease: given, ...calls } = options;
    const queue = { prefix: `${name}/` };
    const { entries } = await clerk.range(queue, { ...OLDEST, ...calls });
    refuseBlocker(name, entries);
    if (entries.length > 0) return null;
    const lease = given ?? (await clerk.lease({ ttlMs, ...calls }));
    const key = `${name}/${lease.id.toString(16)}`;
    const entrance = { clerk, name, key, lease, ownsLease: given === undefined };
    const compares = [{ key: queue, createRevision: 0 }];
    const success = [{ put: key, value, lease: lease.id }];
    try {
      const { succeeded, revision } = await putKey(entrance, { compares, success }, calls);
      if (succeeded) return new this(entrance, revision);
    } catch (error) {
      await withdraw(entrance, error instanceof KvError && error.outcome === 'notApplied');
      throw lossOrError(error);
    }
    await withdraw(entrance, true);
    return null;
  }

  /** A transaction condition that is true while this place is held. */
  get condition(): Condition {
    return { key: this.key, createRevision: this.fencingToken };
  }

  /** Aborted when the place is lost (LEASE_LOST, CLOSED), but not when it is released. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }

  /** Releases the place. Safe to call twice. @throws KvError if the release is not confirmed. */
  protected leave(): Promise<void> {
    this.#leaving ??= this.#leave().catch((error: unknown) => {
      this.#leaving = null;
      throw error;
    });
    return this.#leaving;
  }

  /** Puts another value on the key. @throws KvError LEASE_LOST when the place is lost. */
  protected async change(value: Bytes): Promise<void> {
    const put = { put: this.key, value, lease: this.lease.id };
    const { succeeded } = await this.#clerk.txn({ compares: [this.condition], success: [put] });
    if (!succeeded) throw this.#lost();
  }

  async #awaitTurn(patience: Patience): Promise<void> {
    const last = {
      limit: 3,
      sortBy: 'createRevision',
      descending: true,
      maxCreateRevision: this.fencingToken,
      keysOnly: true,
      as: 'bytes',
      ...patience,
    } as const;
    let isSearched = false;
    for (;;) {
      const { revision, entries } = await this.#clerk.range({ prefix: `${this.name}/` }, last);
      const [own, ahead, further] = entries;
      if (own?.createRevision !== this.fencingToken) throw this.#lost();
      if (ahead === undefined) return;
      if (ahead.lease === undefined) throw blockedError(this.name, ahead.key);
      if (!isSearched && further !== undefined) await this.#refuseBlockers(patience);
      isSearched = true;
      await this.#deletionOf(ahead.key, revision + 1, patience.signal);
    }
  }

  /** Also checks further ahead, because an etcd client in between would hang. @throws KvError */
  async #refuseBlockers(patience: Patience): Promise<void> {
    const oldest = { ...OLDEST, maxCreateRevision: this.fencingToken, ...patience };
    const { entries } = await this.#clerk.range({ prefix: `${this.name}/` }, oldest);
    refuseBlocker(this.name, entries);
  }

  /** Waits until the key was deleted or lost its lease, or may have. */
  async #deletionOf(key: Uint8Array, fromRevision: number, signal: AbortSignal): Promise<void> {
    const watch = await this.#clerk.watch(key, { fromRevision, signal, as: 'bytes' });
    try {
      for await (const { events } of watch) {
        const last = events.at(-1);
        if (last?.type === 'delete' || last?.entry.lease === undefined) return;
      }
    } catch (error) {
      // If the events were compacted, rereading the queue shows their result.
      if (!(error instanceof KvError && error.code === 'COMPACTED')) throw error;
    }
  }

  async #leave(): Promise<void> {
    forgetPlace(this.#entrance);
    if (this.#entrance.ownsLease) return await this.lease.revoke();
    const request = { compares: [this.condition], success: [{ delete: this.key }] };
    await insist(this.lease, (calls) => this.#clerk.txn(request, calls));
  }

  #lost(): KvError {
    return new KvError('LEASE_LOST', `${this.key}: was deleted, with its lease or by hand`);
  }
}

/**
 * @throws KvError INVALID_ARGUMENT for a name like `undefined`, which buggy callers would share.
 */
export function checkQueueName(name: string): void {
  // Allow numbers and the like. They convert to distinct text, and existing programs may pass them.
  if (name == null || String(name).startsWith('[object ')) throw expected('name', 'a string', name);
}

function checkEntrance(name: string, { lease, signal }: CandidacyOptions): void {
  checkQueueName(name);
  expectSignal(signal);
  if (lease == null || lease.signal !== undefined) return;
  const said = `${name}: lease: expected what clerk.lease() gives, not its id`;
  throw new KvError('INVALID_ARGUMENT', said);
}

function refuseBlocker(name: string, entries: readonly Entry<'bytes'>[]): void {
  const blocker = entries.find((entry) => entry.lease === undefined);
  if (blocker !== undefined) throw blockedError(name, blocker.key);
}

/** Puts the key; null when the lease has a place already. */
async function enter(
  entrance: Entrance,
  { value, mayBeEmpty }: { readonly value: Bytes; readonly mayBeEmpty: boolean },
  patience: Patience,
): Promise<{ createRevision: number; isFirst: boolean } | null> {
  const { name, key, lease } = entrance;
  const compares = [{ key, createRevision: 0 }];
  const put = { put: key, value, lease: lease.id };
  // This saves a free lock its read. On etcd, the condition reads the whole queue.
  const wasEmpty = { txn: { compares: [{ key: { prefix: `${name}/` }, createRevision: 0 }] } };
  const success = mayBeEmpty ? [wasEmpty, put] : [put];
  const { succeeded, revision, results } = await putKey(entrance, { compares, success }, patience);
  const isFirst = results[0]?.type === 'txn' && results[0].succeeded;
  return succeeded ? { createRevision: revision, isFirst } : null;
}

function putKey(entrance: Entrance, request: TxnRequest, calls: CallOptions) {
  const answer = entrance.clerk.txn(request, calls);
  if (!entrance.ownsLease) {
    notePlace(
      entrance,
      answer.then(({ succeeded, revision }) => (succeeded ? revision : null)),
    );
  }
  return answer;
}

function takenError({ name, lease }: Entrance): KvError {
  const said = `${name}: lease ${lease.id.toString(16)} is in this queue already`;
  return new KvError('INVALID_ARGUMENT', said);
}

function blockedError(name: string, key: Uint8Array): KvError {
  const said = `the key ${keyText(key)} has no lease, so it would block this name for ever`;
  return new KvError('INVALID_ARGUMENT', `${name}: ${said}: delete it, or take another name`);
}

/** The cluster may know that a lease has ended before its holder does. */
function lossOrError(error: unknown): unknown {
  if (!(error instanceof KvError && error.code === 'LEASE_NOT_FOUND')) return error;
  return new KvError('LEASE_LOST', error.message, { cause: error });
}

/** Removes the key if it may have been put. The caller reports its own error, not this one's. */
async function withdraw(entrance: Entrance, wasNotPut: boolean): Promise<void> {
  const { clerk, key, lease, ownsLease } = entrance;
  const remove: Removal = (calls) =>
    besideOthers(entrance, (theirs) =>
      clerk.txn({ compares: [{ key, createRevision: theirs }], failure: [{ delete: key }] }, calls),
    );
  forgetPlace(entrance);
  if (ownsLease) await succeeds(lease.revoke());
  else if (!wasNotPut) await succeeds(insist(lease, remove));
}

type Removal = (calls: CallOptions) => Promise<unknown>;

/**
 * Reports a failed removal, but goes on with it. A caller's lease can outlive an outage, and its
 * key would block the queue.
 */
async function insist(lease: Lease, remove: Removal): Promise<void> {
  try {
    await remove({});
  } catch (error) {
    if (error instanceof KvError) void removeLate(lease, remove);
    throw error;
  }
}

async function removeLate(lease: Lease, remove: Removal): Promise<void> {
  const { signal, release } = eitherOf(lease.signal, revocationOf(lease));
  for (let tries = 0; tries < LATE_REMOVALS_MAX && !signal.aborted; tries++) {
    if (await succeeds(remove({ ...PATIENT, signal }))) break;
  }
  release();
}

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    (error: unknown) => (error instanceof KvError ? false : Promise.reject(error)),
  );
}
