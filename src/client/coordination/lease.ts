import { KvError } from '../../api/index.ts';
import type { OptionNames, Timer } from '../../io/index.ts';
import { expectObject, flagOf } from '../arguments.ts';
import type { Core } from '../core.ts';
import { withJson } from '../json-ids.ts';
import { CLERK_LIMITS } from '../limits.ts';
import { RISKY, screenOf } from '../option-names.ts';
import { CALL_NAMES, type CallOptions } from '../options.ts';
import { integer, leaseId } from '../request.ts';
import { expectType } from '../result.ts';
import { randomLeaseId } from '../session/expiries.ts';
import { type As, type Out, outOf } from '../text.ts';

/** Options for granting a lease. */
export interface GrantOptions extends CallOptions {
  /** Time to live in milliseconds. The cluster raises it to at least 2 s. */
  readonly ttlMs: number;
  /** 64 bits, not 0. Default: a random one. */
  readonly id?: bigint;
}

const GRANT_NAMES: OptionNames<GrantOptions> = { ...CALL_NAMES, ttlMs: true, id: true };

export interface GrantOutcome {
  readonly id: bigint;
  /** The time to live granted, milliseconds. */
  readonly ttlMs: number;
  /** The store's revision. */
  readonly revision: number;
}

export interface RevokeOutcome {
  /** The store's revision afterwards. */
  readonly revision: number;
  /** Number of keys deleted with the lease. */
  readonly deleted: number;
}

export interface LeaseStatus<A extends As = 'text'> {
  readonly id: bigint;
  /** Time until expiry without a keep-alive, in milliseconds of log time. */
  readonly remainingMs: number;
  readonly ttlMs: number;
  /** The attached keys in order, if requested. */
  readonly keys: readonly Out<A>[];
  readonly revision: number;
}

/** Single lease commands. To keep a lease alive automatically, use `clerk.lease`. */
export class Leases {
  readonly #core: Core;

  /** Use `clerk.leases`. */
  constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Creates a lease, exactly once.
   * @throws KvError LEASE_EXISTS, LEASES_FULL, LEASE_TTL_TOO_LARGE.
   */
  async grant(options: GrantOptions): Promise<GrantOutcome> {
    expectObject(options, 'lease grant, options such as { ttlMs: 10000 }');
    screenOf('lease grant', options, GRANT_NAMES, RISKY.expiry);
    const id = leaseId(options.id ?? randomLeaseId(this.#core.random));
    const ttlMs = integer(options.ttlMs, 'ttlMs', 1);
    const operation = { type: 'leaseGrant', lease: id, ttlMs } as const;
    const { answer } = await this.#core.write('lease grant', operation, options);
    const granted = expectType(answer, 'leaseGrant', { what: 'lease grant', repeatedSeq: null });
    return withJson({ id, ttlMs: granted.ttlMs, revision: granted.revision });
  }

  /**
   * Restarts a lease's time to live, and returns it in milliseconds.
   * @throws KvError LEASE_NOT_FOUND.
   */
  async keepAlive(id: bigint, options: CallOptions = {}): Promise<number> {
    screenOf('lease keep-alive', options, CALL_NAMES);
    const what = 'lease keep-alive';
    const operation = { type: 'leaseKeepAlive', lease: leaseId(id) } as const;
    const answer = await this.#core.repeat(what, operation, options);
    return expectType(answer, 'leaseKeepAlive', { what, repeatedSeq: null }).ttlMs;
  }

  /**
   * Ends a lease and its keys.
   * @throws KvError LEASE_NOT_FOUND.
   */
  async revoke(id: bigint, options: CallOptions = {}): Promise<RevokeOutcome> {
    screenOf('lease revoke', options, CALL_NAMES);
    const operation = { type: 'leaseRevoke', lease: leaseId(id) } as const;
    const { answer } = await this.#core.write('lease revoke', operation, options);
    const revoked = expectType(answer, 'leaseRevoke', { what: 'lease revoke', repeatedSeq: null });
    return { revision: revoked.revision, deleted: revoked.deleted };
  }

  /** A lease's remaining time; null if the lease does not exist. */
  async timeToLive<A extends As = 'text'>(
    id: bigint,
    options: CallOptions & { readonly keys?: boolean; readonly as?: A } = {},
  ): Promise<LeaseStatus<A> | null> {
    screenOf('lease time to live', options, { ...CALL_NAMES, keys: true, as: true });
    const what = 'lease time to live';
    const { as = 'text' as A } = options;
    const keys = flagOf(options.keys, 'keys');
    const query = { type: 'leaseTimeToLive', lease: leaseId(id), keys } as const;
    try {
      const answer = await this.#core.ask(what, { serializable: false, query }, options);
      const found = expectType(answer, 'leaseTimeToLive', { what, repeatedSeq: null });
      const { remainingMs, ttlMs, revision } = found;
      const outKeys = found.keys.map((key) => outOf(key, as, 'the key'));
      return withJson({ id, remainingMs, ttlMs, keys: outKeys, revision });
    } catch (error) {
      if (error instanceof KvError && error.code === 'LEASE_NOT_FOUND') return null;
      throw error;
    }
  }

  /** Ids of all leases, ascending. */
  async list(options: CallOptions = {}): Promise<readonly bigint[]> {
    screenOf('lease list', options, CALL_NAMES);
    const query = { serializable: false, query: { type: 'leases' } } as const;
    const answer = await this.#core.ask('lease list', query, options);
    const { leases } = expectType(answer, 'leases', { what: 'lease list', repeatedSeq: null });
    return withJson(leases);
  }
}

/**
 *   alive ──keep-alive, every third of its life──▶ alive
 *     ├── it is not answered within the life that is left, or says that there is no such lease,
 *     │   or the clerk is closed ──▶ lost
 *     └── revoke ──▶ over
 */
type State = 'alive' | 'lost' | 'over';

const revocations = new WeakMap<Lease, AbortController>();

/** Aborts at a later `revoke`, which leaves the lease's own signal alone. */
export function revocationOf(lease: Lease): AbortSignal {
  const revocation = revocations.get(lease) ?? new AbortController();
  revocations.set(lease, revocation);
  return revocation.signal;
}

/**
 * A lease that the clerk keeps alive. If that fails, `signal` is aborted. Treat the lease as
 * expired from then on, even if the cluster has not ended it yet.
 *
 * The remaining time is measured on the local clock from when a keep-alive was sent. So it is never
 * overestimated, unless clocks run at different speeds. After a suspension of the machine, the
 * cluster must confirm the lease at once. A process can still pause between checking the signal and
 * acting; see `Lock.fencingToken`.
 */
export class Lease {
  readonly id: bigint;
  /** Time to live, milliseconds. */
  readonly ttlMs: number;
  readonly #core: Core;
  readonly #leases: Leases;
  readonly #lost = new AbortController();
  readonly #forgetClosing: () => void;
  readonly #forgetReplacement: () => void;
  readonly #forgetSuspensions: () => void;
  /** Counts the keep-alives. Only the answer to the latest one is used. */
  #renewals = 0;
  /** Earliest possible expiry, in milliseconds on the local clock. */
  #aliveUntilMs: number;
  #timer: Timer;
  #state: State = 'alive';
  #revoking: Promise<void> | null = null;

  /** Use `clerk.lease`. `sentMs`: when the grant was sent. */
  constructor(
    core: Core,
    leases: Leases,
    granted: { readonly id: bigint; readonly ttlMs: number; readonly sentMs: number },
  ) {
    this.id = granted.id;
    this.ttlMs = granted.ttlMs;
    this.#core = core;
    this.#leases = leases;
    this.#aliveUntilMs = granted.sentMs + granted.ttlMs;
    this.#timer = this.#renewLater(granted.sentMs);
    this.#forgetSuspensions = core.suspensions.on((sleptMs) => this.#wake(sleptMs));
    this.#forgetClosing = core.onClose(() => {
      this.#lose(new KvError('CLOSED', `${this.#name}: the clerk that kept it alive was closed`));
    });
    this.#forgetReplacement = core.onReplaced((cause) => {
      this.#lose(new KvError('CLUSTER_REPLACED', `${this.#name}: ${cause.message}`, { cause }));
    });
  }

  /**
   * Aborted when the lease is lost, with a KvError (LEASE_LOST, CLUSTER_REPLACED, CLOSED) as the
   * reason.
   */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Asks the cluster for the remaining time; null if the lease has ended. */
  timeToLive(options: CallOptions = {}): Promise<LeaseStatus | null> {
    return this.#leases.timeToLive(this.id, options);
  }

  /**
   * Ends the lease and deletes its keys. Safe to call twice, or after expiry.
   * @throws KvError if no member is reachable. Call it again, or let the lease expire.
   */
  revoke(options: CallOptions = {}): Promise<void> {
    this.#revoking ??= this.#revoke(options).catch((error: unknown) => {
      this.#revoking = null;
      throw error;
    });
    return this.#revoking;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  /** The id as decimal text: `JSON.stringify` refuses a bigint. */
  toJSON(): { readonly id: string; readonly ttlMs: number } {
    return { id: this.id.toString(), ttlMs: this.ttlMs };
  }

  get #name(): string {
    return `lease ${this.id.toString(16)}`;
  }

  async #revoke(options: CallOptions): Promise<void> {
    this.#stop('over');
    revocations.get(this)?.abort(new KvError('LEASE_LOST', `${this.#name}: was revoked`));
    try {
      await this.#leases.revoke(this.id, options);
    } catch (error) {
      if (!(error instanceof KvError && error.code === 'LEASE_NOT_FOUND')) throw error;
    }
  }

  /** `sentMs`: when the last grant or keep-alive was sent. */
  #renewLater(sentMs: number): Timer {
    const dueMs = sentMs + this.ttlMs / CLERK_LIMITS.keepAlivesPerLife;
    const delayMs = Math.max(0, Math.floor(dueMs - this.#core.clock.nowMs()));
    return this.#core.clock.setTimer(delayMs, () => this.#renewNow());
  }

  /** The lease is not given up unasked, because the wall clock may only have been set forward. */
  #wake(sleptMs: number): void {
    const askedUntilMs = this.#core.clock.nowMs() + CLERK_LIMITS.wakingMs;
    const untilMs = Math.max(this.#aliveUntilMs - sleptMs, askedUntilMs);
    this.#aliveUntilMs = Math.min(this.#aliveUntilMs, untilMs);
    this.#timer.cancel();
    this.#renewNow();
  }

  #renewNow(): void {
    const renewal = ++this.#renewals;
    this.#renew(renewal).catch((error: unknown) => {
      if (!(error instanceof KvError)) throw error;
      if (renewal === this.#renewals) this.#lose(this.#lossBy(error));
    });
  }

  /** The clerk retries while the lease has time left. */
  async #renew(renewal: number): Promise<void> {
    const sentMs = this.#core.clock.nowMs();
    const ttlMs = await this.#leases.keepAlive(this.id, { timeoutMs: this.#restMs(sentMs) });
    if (this.#state !== 'alive' || renewal !== this.#renewals) return;
    this.#aliveUntilMs = sentMs + ttlMs;
    // The process may have paused since then, for longer than the time to live.
    this.#restMs(this.#core.clock.nowMs());
    this.#timer = this.#renewLater(sentMs);
  }

  /** Remaining time in whole milliseconds. @throws KvError if none is left. */
  #restMs(nowMs: number): number {
    const restMs = Math.floor(this.#aliveUntilMs - nowMs);
    if (restMs >= 1) return restMs;
    throw new KvError('DEADLINE_NOT_APPLIED', 'this process was paused for too long');
  }

  #lossBy(cause: KvError): KvError {
    const why =
      cause.code === 'LEASE_NOT_FOUND'
        ? 'it has ended'
        : `not kept alive within its ${this.ttlMs} ms`;
    return new KvError('LEASE_LOST', `${this.#name}: ${why}: ${cause.message}`, { cause });
  }

  #lose(reason: KvError): void {
    if (this.#state !== 'alive') return;
    this.#stop('lost');
    this.#lost.abort(reason);
  }

  #stop(state: Exclude<State, 'alive'>): void {
    this.#state = state;
    this.#timer.cancel();
    this.#forgetClosing();
    this.#forgetReplacement();
    this.#forgetSuspensions();
  }
}

/**
 * Grants a lease and keeps it alive.
 * @throws KvError as `Leases.grant`; LEASE_LOST when the answer took longer than the lease lived.
 */
export async function holdLease(core: Core, leases: Leases, options: GrantOptions): Promise<Lease> {
  const [askedMs, askedWallMs] = [core.clock.nowMs(), core.clock.wallMs()];
  const { id, ttlMs } = await leases.grant(options);
  const sentMs = core.clock.nowMs();
  const tookMs = Math.max(sentMs - askedMs, core.clock.wallMs() - askedWallMs);
  if (tookMs < ttlMs / CLERK_LIMITS.keepAlivesPerLife) {
    return new Lease(core, leases, { id, ttlMs, sentMs: askedMs });
  }
  // After an outage the remaining time is unknown, so renew the lease.
  try {
    const { id: _id, ttlMs: _ttlMs, ...calls } = options;
    await leases.keepAlive(id, calls);
  } catch (cause) {
    if (!(cause instanceof KvError && cause.code === 'LEASE_NOT_FOUND')) throw cause;
    const said = `lease ${id.toString(16)}: expired before the grant was answered`;
    throw new KvError('LEASE_LOST', said, { cause });
  }
  return new Lease(core, leases, { id, ttlMs, sentMs });
}
