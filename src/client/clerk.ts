import { KvError, type MemberStatus } from '../api/index.ts';
import { simulator, systemClock, systemRandom } from '../io/index.ts';
import { assert, EMPTY_BYTES } from '../lib/index.ts';
import {
  type AtomicOptions,
  atomically,
  type Transaction,
  type UpdateOptions,
  type UpdateOutcome,
  type Updater,
  update,
} from './atomically.ts';
import { TLS_NAMES } from './connection/client-tls.ts';
import { dialer } from './connection/dial.ts';
import { grpcChannels } from './connection/grpc-channel.ts';
import { loginOf } from './connection/login.ts';
import {
  campaign,
  type ElectOptions,
  ENTER_NAMES,
  type Leadership,
  OBSERVE_NAMES,
  type ObserveOptions,
  observeLeaders,
} from './coordination/election.ts';
import { type FollowOptions, LiveMap } from './coordination/follow.ts';
import type { Holder } from './coordination/holder.ts';
import { type GrantOptions, holdLease, type Lease, Leases } from './coordination/lease.ts';
import {
  acquireLock,
  LOCK_NAMES,
  type Lock,
  type LockOptions,
  TRY_LOCK_NAMES,
  takeLock,
} from './coordination/lock.ts';
import { newWaiters } from './coordination/waiters.ts';
import { openWatch, WATCH_NAMES, type Watch, type WatchOptions } from './coordination/watch.ts';
import { ClerkCore, type ClerkIo, type Core } from './core.ts';
import type { ClerkEvents } from './events.ts';
import { CLERK_LIMITS } from './limits.ts';
import { namespaced } from './namespace.ts';
import { RISKY, refuseOf, screenOf } from './option-names.ts';
import {
  CALL_NAMES,
  type CallOptions,
  type ClerkOptions,
  CONNECT_NAMES,
  checkOptions,
} from './options.ts';
import type { GetOptions, ReadOptions } from './queries.ts';
import * as queries from './queries.ts';
import type { Expiring, RangeOptions, Span, TxnRequest } from './request.ts';
import {
  type AppendOutcome,
  type CompactOutcome,
  type DeleteOutcome,
  type Entry,
  entryOf,
  type PutOutcome,
  type RangeOutcome,
  type Resolution,
  type TxnOutcome,
} from './result.ts';
import { type ScanOptions, scan } from './scan.ts';
import type { OpenedSession } from './session/opening.ts';
import { resolve, type WriteError } from './session/resolve.ts';
import {
  type Bytes,
  bytesOf,
  type Format,
  formatOf,
  type Input,
  type Json,
  type JsonOptions,
  type Value,
  type ValueAs,
  valueFrom,
} from './text.ts';
import type { PrevOptions, WriteOptions } from './writes.ts';
import * as writes from './writes.ts';

const cores = new WeakMap<object, Core>();

const holders = new WeakMap<object, Holder>();

/** A clerk as locks and recipes use it. Their keys hold text, whatever its format is. */
export function holderOf<D extends ValueAs>(given: Clerk<D>): Holder {
  const known = holders.get(given);
  if (known !== undefined) return known;
  const own = cores.get(given);
  const isText = own === undefined || own.as === 'text';
  const clerk = isText
    ? (given as unknown as Clerk)
    : new Clerk(namespaced(own, EMPTY_BYTES, 'text'));
  // A clerk of another copy of the package hides its core. Its calls tell when it is closed.
  const core = own ?? {
    clock: systemClock,
    random: systemRandom,
    requestTimeoutMs: CLERK_LIMITS.requestTimeoutMs,
    waiters: newWaiters(),
    isClosed: false,
    onClose: () => () => {},
  };
  const holder = { clerk, core };
  holders.set(given, holder);
  return holder;
}

/** The layer below a clerk, for `undo`. */
export function coreOf(clerk: Clerk): Core {
  const core = cores.get(clerk);
  assert(core !== undefined, 'not a clerk');
  return core;
}

/**
 * A client of a cluster. Each command runs exactly once. One clerk's commands run in call order,
 * whether awaited or not. The clerk retries a command under the same seq, across leaders, until its
 * outcome is known. If a call rejects, `KvError.outcome` says whether the command ran.
 *
 * A read sees every write, by any client, that was acknowledged before the read was called. It may
 * run before or after pending writes, so await the writes that it must see.
 *
 * `D` is the format of calls that name none.
 */
export class Clerk<D extends ValueAs = 'text'> {
  readonly #core: Core;
  readonly #leases: Leases;

  /** Use `Clerk.connect`. */
  constructor(core: Core) {
    this.#core = core;
    cores.set(this, core);
    this.#leases = new Leases(core);
  }

  /**
   * Connects to a cluster. With a session name, it resolves when the session is open. Otherwise it
   * resolves at once, and the first write opens an anonymous session.
   * @throws KvError INVALID_ARGUMENT for invalid options; LOGIN_REQUIRED if the cluster rejects the
   *   user or password; DEADLINE_* or CANCELLED_* if the session did not open in time.
   */
  static async connect<D extends ValueAs = 'text'>(options: ClerkOptions<D>): Promise<Clerk<D>> {
    const simulated = simulator().connect(options) as Promise<Clerk<D>> | null;
    if (simulated !== null) return await simulated;
    checkOptions(options);
    const system = { clock: systemClock, random: systemRandom };
    const [dial, login] = [dialer(options.tls), loginOf(options.auth)];
    const channels =
      options.store === 'etcd'
        ? (await import('./on-etcd/index.ts')).etcdChannels({ ...system, dial, login })
        : grpcChannels(systemClock, dial, login);
    return await createClerk(options, { ...system, channels });
  }

  /**
   * The current session. Null until the first write opens an anonymous session. Also null after an
   * expiry, until the next write.
   */
  get session(): OpenedSession | null {
    return this.#core.session;
  }

  /** The format of calls that name none. */
  get format(): D {
    return this.#core.as as D;
  }

  /** The prefixes of all `within` calls that led to this clerk, joined. */
  get prefix(): Uint8Array {
    return this.#core.prefix.slice();
  }

  /**
   * Resolves when the cluster serves this clerk. Call it at the start to fail early.
   * @throws KvError LOGIN_REQUIRED; DEADLINE_NOT_APPLIED, which names the connection's problem.
   */
  ready(options: CallOptions = {}): Promise<void> {
    return queries.ready(this.#core, options);
  }

  /** Sets a key. */
  put<A extends ValueAs = D>(
    key: Bytes,
    value: Input<A>,
    options: PrevOptions<A> & Expiring = {},
  ): Promise<PutOutcome<A>> {
    return writes.put(this.#core, { key, value }, options);
  }

  /** Sets a key unless it exists. */
  putIfAbsent<A extends ValueAs = D>(
    key: Bytes,
    value: Input<A>,
    options: writes.SetOptions<A> = {},
  ): Promise<writes.SetOutcome<A>> {
    return writes.putIf(this.#core, 'putIfAbsent', { key, expected: null, value }, options);
  }

  /** Sets a key if it holds the bytes of `expected` (null: it is missing). Its lease stays. */
  compareAndSet<A extends ValueAs = D>(
    key: Bytes,
    expected: Input<A> | null,
    value: Input<A>,
    options: writes.SetOptions<A> = {},
  ): Promise<writes.SetOutcome<A>> {
    return writes.putIf(this.#core, 'compareAndSet', { key, expected, value }, options);
  }

  /** Adds to a counter, which is stored as decimal text. A missing key counts as 0. */
  increment(key: Bytes, options: writes.IncrementOptions = {}): Promise<writes.IncrementOutcome> {
    return writes.increment(this.#core, key, options);
  }

  /** Gives an existing key a new time to live, and keeps its value. Watches see a put. */
  touch(key: Bytes, ttlMs: number, options: CallOptions = {}): Promise<writes.TouchOutcome> {
    return writes.touch(this.#core, { key, ttlMs }, options);
  }

  /** Moves the first keys of a span under the prefix `to`. Skips a key whose new name exists. */
  move<A extends ValueAs = D>(
    span: Span,
    to: Bytes,
    options: writes.MoveOptions<A> = {},
  ): Promise<writes.MoveOutcome<A>> {
    return writes.move(this.#core, { span, to }, options);
  }

  /** Replaces a value with the result of `change`. Retries as `atomically` does. */
  update<A extends ValueAs = D>(
    key: Bytes,
    change: Updater<A>,
    options: UpdateOptions<A> = {},
  ): Promise<UpdateOutcome<A>> {
    return update(this.#core, key, change, options);
  }

  /**
   * Runs `work` as one serializable transaction. If a key that it read has changed, `work` runs
   * again, so it must have no other effects. If it throws, nothing is written.
   * @throws KvError CONFLICT after `retryForMs`.
   */
  atomically<T>(
    work: (tx: Transaction<D>) => T | Promise<T>,
    options: AtomicOptions = {},
  ): Promise<T> {
    return atomically(this.#core, work, options);
  }

  /** Adds to the end of a key's value; on a missing key it acts like `put`. */
  append(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<AppendOutcome> {
    return writes.append(this.#core, { key, value }, options);
  }

  /** Deletes a key, or all keys of a span. */
  delete<A extends ValueAs = D>(
    span: Span,
    options: PrevOptions<A> = {},
  ): Promise<DeleteOutcome<A>> {
    return writes.deleteSpan(this.#core, span, options);
  }

  /** Checks conditions and runs one of two lists of steps, all in one revision. */
  txn<A extends ValueAs = D>(
    request: TxnRequest<Input<A>>,
    options: WriteOptions & Format<A> = {},
  ): Promise<TxnOutcome<A>> {
    return writes.txn(this.#core, request, options);
  }

  /**
   * Discards the history before `revision`, which stays readable. The space is freed gradually.
   * @throws KvError COMPACTED if it is not above the last compacted revision; FUTURE_REVISION if it
   *   is above the newest.
   */
  compact(revision: number, options: WriteOptions = {}): Promise<CompactOutcome> {
    return writes.compact(this.#core, revision, options);
  }

  /**
   * The value of a key; null when there is none.
   * @throws KvError INVALID_ARGUMENT when text is wanted and the value is not UTF-8.
   */
  get<A extends ValueAs = D>(key: Bytes, options?: GetOptions<A>): Promise<Value<A> | null>;
  /** The JSON value of a key as a `T`, which is not checked. */
  get<T>(key: Bytes, ...options: JsonOptions<D, GetOptions<'json'>>): Promise<T | null>;
  async get(key: Bytes, options: GetOptions<ValueAs> = {}): Promise<unknown> {
    const kv = await queries.getOne(this.#core, key, options);
    return kv === null ? null : valueFrom(kv, formatOf(this.#core, options));
  }

  /** The values of any number of keys at one revision, in order; null for a missing key. */
  getMany<A extends ValueAs = D>(
    keys: readonly Bytes[],
    options?: GetOptions<A>,
  ): Promise<(Value<A> | null)[]>;
  getMany<T>(
    keys: readonly Bytes[],
    ...options: JsonOptions<D, GetOptions<'json'>>
  ): Promise<(T | null)[]>;
  getMany(keys: readonly Bytes[], options: GetOptions<ValueAs> = {}): Promise<unknown[]> {
    return queries.getMany(this.#core, keys, options);
  }

  /** Milliseconds until a key expires. Infinity if it never does, and null if it is missing. */
  ttl(key: Bytes, options: CallOptions = {}): Promise<number | null> {
    return queries.ttl(this.#core, key, options);
  }

  /** A key with its value and revisions; null when there is none. */
  async getEntry<A extends ValueAs = D>(
    key: Bytes,
    options: GetOptions<A> = {},
  ): Promise<Entry<A> | null> {
    const kv = await queries.getOne(this.#core, key, options);
    return kv === null ? null : entryOf(kv, formatOf(this.#core, options));
  }

  /** Reads the keys of a span in the order of their bytes. */
  range<A extends ValueAs = D>(
    span: Span,
    options: ReadOptions<A> & RangeOptions = {},
  ): Promise<RangeOutcome<A>> {
    return queries.range(this.#core, span, options);
  }

  /** Reads any number of keys at one revision, page by page. It may be left with `break`. */
  scan<A extends ValueAs = D>(
    span: Span,
    options: ScanOptions<A> = {},
  ): AsyncGenerator<Entry<A>, void, undefined> {
    return scan(this.#core, span, options);
  }

  /** Loads a span into a map that stays up to date: see `LiveMap`. */
  follow<A extends ValueAs = D>(span: Span, options: FollowOptions<A> = {}): Promise<LiveMap<A>> {
    return LiveMap.open(this.#core, span, options);
  }

  /** A view in which all keys and lock names have this prefix. Closing it closes this clerk. */
  within<A extends ValueAs = D>(prefix: Bytes, options?: Format<A>): Clerk<A>;
  /** A view whose values are JSON of type `T`, which is not checked. */
  within<T>(prefix: Bytes, ...options: JsonOptions<D, unknown>): Clerk<Json<T>>;
  within(prefix: Bytes, options: Format<ValueAs> = {}): unknown {
    refuseOf('within', options, { as: true });
    const as = formatOf(this.#core, options);
    return new Clerk(namespaced(this.#core, bytesOf(prefix, 'prefix'), as));
  }

  /** Listens to changes of the connection and of the leader. */
  on<E extends keyof ClerkEvents>(event: E, listener: (event: ClerkEvents[E]) => void): this {
    this.#core.events.on(event, listener);
    return this;
  }

  off<E extends keyof ClerkEvents>(event: E, listener: (event: ClerkEvents[E]) => void): this {
    this.#core.events.off(event, listener);
    return this;
  }

  /**
   * Looks up the outcome of a write in this or another session, by its error or its seq. If this
   * clerk gave the write up, it waits until the outcome is certain.
   * @throws KvError SESSION_LOST_UNKNOWN if the session no longer knows.
   */
  resolve(
    write: number | WriteError,
    options: CallOptions & { readonly sessionId?: number } = {},
  ): Promise<Resolution> {
    return resolve(this.#core, write, options);
  }

  /**
   * Watches a span from now on, or from a revision; see `Watch`. Resolves once the start revision
   * is known. The watch sees every change that is acknowledged after that.
   * @throws KvError as a read.
   */
  async watch<A extends ValueAs = D>(span: Span, options: WatchOptions<A> = {}): Promise<Watch<A>> {
    screenOf('watch', options, WATCH_NAMES, RISKY.bound);
    return await openWatch(this.#core, span, options);
  }

  /** Single lease commands, by lease id. */
  get leases(): Leases {
    return this.#leases;
  }

  /** Makes a lease and keeps it alive while this clerk lives: see `Lease`. */
  lease(options: GrantOptions): Promise<Lease> {
    return holdLease(this.#core, this.#leases, options);
  }

  /**
   * Waits for a lock, and holds it until `release` or its loss; see `Lock`. Waiters,
   * including etcd's clients, are served in order. As in etcd, lock `a` also waits for holders of
   * `a/b`.
   * @throws KvError LEASE_LOST if `options.lease` ends; CANCELLED_* if the signal aborts;
   *   DEADLINE_NOT_APPLIED after `waitMs`.
   */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    screenOf('lock', options, LOCK_NAMES, RISKY.expiry);
    return await acquireLock(holderOf(this), name, options);
  }

  /** Takes a lock if nobody holds it or waits for it; null otherwise. */
  async tryLock(
    name: string,
    options: Omit<LockOptions, 'waitMs'> & CallOptions = {},
  ): Promise<Lock | null> {
    refuseOf('tryLock', options, { ...TRY_LOCK_NAMES, ...CALL_NAMES });
    return await takeLock(holderOf(this), name, options);
  }

  /**
   * Campaigns in an election until this clerk leads: see `Leadership`. It proclaims `value`.
   * @throws KvError as `lock`.
   */
  async elect(name: string, value: Bytes, options: ElectOptions = {}): Promise<Leadership> {
    screenOf('elect', options, ENTER_NAMES, RISKY.expiry);
    return await campaign(holderOf(this), { name, value }, options);
  }

  /** Yields an election's leader and its value, now and on each change. Stop with `break`. */
  observe<A extends ValueAs = 'text'>(
    name: string,
    options: ObserveOptions<A> = {},
  ): AsyncGenerator<Entry<A>, void, undefined> {
    screenOf('observe', options, OBSERVE_NAMES);
    return observeLeaders(holderOf(this), name, options);
  }

  /** The status of the member at `endpoint`, or of the connected one. */
  async status(endpoint: string | null = null, options: CallOptions = {}): Promise<MemberStatus> {
    screenOf('status', options, CALL_NAMES);
    const parsed = endpoint === null ? null : this.#core.endpointOf(endpoint);
    return await this.#core.status(parsed, options);
  }

  /**
   * Rejects pending calls, withdraws those that wait for a lock, and releases all sockets and
   * timers. Ends an anonymous session if that is possible at once. A named session stays for the
   * next clerk, and a held lock until its lease ends. Safe to call twice.
   */
  close(): Promise<void> {
    return this.#core.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Creates a clerk with the given clock, randomness and channels, for production or simulation.
 * @throws KvError as `Clerk.connect`.
 */
export async function createClerk<D extends ValueAs = 'text'>(
  options: ClerkOptions<D>,
  io: ClerkIo,
): Promise<Clerk<D>> {
  screenOf('Clerk.connect', options, CONNECT_NAMES, RISKY.namespace);
  screenOf('Clerk.connect, tls', options.tls ?? {}, TLS_NAMES);
  const checked = checkOptions(options);
  const { signal } = options;
  const core = new ClerkCore(checked, io);
  try {
    if (checked.session.name !== null) await core.open(signal === undefined ? {} : { signal });
    else if (signal?.aborted === true) {
      const said = 'connecting: cancelled before it began';
      throw new KvError('CANCELLED_NOT_APPLIED', said, { cause: signal.reason });
    }
  } catch (error) {
    await core.close();
    throw error;
  }
  return new Clerk(core);
}
