import {
  API_LIMITS,
  KvError,
  type LeaseGrant,
  type LeaseListResult,
  type LeaseTimeToLiveResult,
} from '../api/index.ts';
import { assert, ByteReader, ByteWriter, EMPTY_BYTES } from '../lib/index.ts';
import { LeaseRightsCache } from './access/lease-checks.ts';
import { Deadlines } from './deadlines.ts';
import { type KvLimits, TIME_MARK_LIMITS } from './limits.ts';
import { attachedKeyOf, attachmentKey, attachmentsOf, leaseKey, leaseOf } from './rows.ts';
import type { StateTime } from './state-time.ts';
import type { Tables } from './tables.ts';

const EVERYTHING = { from: new Uint8Array(0), to: null } as const;
/** Ends the row of a fixed lease. */
const IS_FIXED = 1;

/** A row of `leases`. */
interface Lease {
  /** Time to live, milliseconds of log time. */
  readonly ttlMs: number;
  /** Log time of the grant or the last keep-alive, in milliseconds. */
  readonly renewedMs: number;
  /** Nobody renews it, so a new term does not restart it. */
  readonly isFixed: boolean;
}

/** A lease's time to live, and the log time at which it ends without a keep-alive. */
export interface LeaseLife {
  readonly ttlMs: number;
  readonly deadlineMs: number;
}

type TimeOfLeases = Pick<StateTime, 'logTimeMs' | 'termStart' | 'awaitsTerm'>;

/**
 * Leases. A keep-alive is a logged command, and a lease expires when log time reaches
 *
 *   max(last keep-alive, start of the newest term) + time to live.
 *
 * So every member expires it at the same entry, and no leader decides by its own clock. An answered
 * keep-alive has always taken effect. Clients cannot renew without a leader, so a new term restarts
 * every lease's time to live. That writes no row.
 *
 * Nobody renews the lease of a key with `ttlMs`. Such a lease is *fixed*: terms do not affect it.
 */
export class Leases {
  readonly checks: LeaseRightsCache;
  readonly #tables: Tables;
  readonly #limits: KvLimits;
  /** All leases, mirrored from their rows. */
  readonly #leases = new Deadlines<bigint, Lease>((lease) => this.#deadlineOf(lease));
  readonly #row = new ByteWriter();
  readonly #time: TimeOfLeases;
  #fixedCount = 0;

  constructor(options: {
    tables: Tables;
    limits: KvLimits;
    time: TimeOfLeases;
  }) {
    this.#tables = options.tables;
    this.#limits = options.limits;
    this.#time = options.time;
    this.checks = new LeaseRightsCache(options.tables, (id) => this.#living(id) !== null);
    for (const { key, value } of options.tables.range('leases', EVERYTHING)) {
      const lease = readLease(value);
      this.#leases.add(leaseOf(key), lease);
      this.#fixedCount += Number(lease.isFixed);
    }
  }

  /** Number of leases, including expired ones that are not yet removed. */
  get count(): number {
    return this.#leases.count;
  }

  /**
   * Log time (ms) at which the leases need an entry; null without leases. That is the next possible
   * expiry, or now if a term has yet to start. Fixed leases also need an entry from time to time,
   * because a restarted member continues from the log time of its last one.
   */
  get nextEntryMs(): number | null {
    const { logTimeMs, awaitsTerm } = this.#time;
    if (this.count > 0 && awaitsTerm) return logTimeMs;
    const { nextMs } = this.#leases;
    if (nextMs === null || this.#fixedCount === 0) return nextMs;
    const { marksPerLife, pauseMsMin, pauseMsMax } = TIME_MARK_LIMITS;
    const pauseMs = Math.min(Math.max((nextMs - logTimeMs) / marksPerLife, pauseMsMin), pauseMsMax);
    return Math.min(nextMs, logTimeMs + Math.ceil(pauseMs));
  }

  // ── time ─────────────────────────────────────────────────────────────────────────────────────

  /** Call before each batch's commands, after advancing the time. */
  startBatch(): void {
    this.#leases.sweep();
  }

  /** The next expired lease to end, in (deadline, id) order; null for none. */
  takeExpired(level: number): bigint | null {
    return this.#leases.takeDue(this.#time.logTimeMs, level);
  }

  #deadlineOf({ renewedMs, ttlMs, isFixed }: Lease): number {
    return (isFixed ? renewedMs : Math.max(renewedMs, this.#time.termStart.timeMs)) + ttlMs;
  }

  #isOver(lease: Lease): boolean {
    return this.#deadlineOf(lease) <= this.#time.logTimeMs;
  }

  // ── leases ───────────────────────────────────────────────────────────────────────────────────

  /**
   * Returns the time to live granted, milliseconds.
   * @throws KvError LEASE_EXISTS, LEASES_FULL.
   */
  grant({ lease: id, ttlMs: askedMs }: LeaseGrant): number {
    if (this.#leases.get(id) !== null) throw new KvError('LEASE_EXISTS', 'lease already exists');
    const ttlMs = Math.max(askedMs, this.#limits.leaseTtlMsMin);
    this.#add(id, { ttlMs, renewedMs: this.#time.logTimeMs, isFixed: false });
    return ttlMs;
  }

  /**
   * Makes the lease a fixed one that lives at least `askedMs` from now. It creates a missing lease,
   * because the write may have been delayed for longer than its grant lived.
   * @throws KvError LEASES_FULL.
   */
  fix(id: bigint, askedMs: number): void {
    const nowMs = this.#time.logTimeMs;
    const lifeMs = Math.min(
      Math.max(askedMs, this.#limits.leaseTtlMsMin),
      API_LIMITS.leaseTtlMsMax,
    );
    const was = this.#leases.get(id);
    if (was === null) return this.#add(id, { ttlMs: lifeMs, renewedMs: nowMs, isFixed: true });
    const livesLongEnough = was.renewedMs + was.ttlMs >= nowMs + lifeMs;
    if (livesLongEnough && was.isFixed) return;
    const life = livesLongEnough ? was : { ttlMs: lifeMs, renewedMs: nowMs };
    const lease = { ...life, isFixed: true };
    this.#replace(id, lease, was);
    if (!was.isFixed) this.#leases.hasten(id, this.#deadlineOf(lease));
  }

  /**
   * Returns the time to live from now, milliseconds.
   * @throws KvError LEASE_NOT_FOUND.
   */
  keepAlive(id: bigint): number {
    const was = this.#find(id);
    this.#replace(id, { ttlMs: was.ttlMs, renewedMs: this.#time.logTimeMs, isFixed: false }, was);
    return was.ttlMs;
  }

  /** @throws KvError LEASE_NOT_FOUND. */
  demand(id: bigint): void {
    this.#find(id);
  }

  /** Forgets a lease whose keys are gone. */
  remove(id: bigint): void {
    const key = leaseKey(id);
    const row = this.#tables.get('leases', key);
    assert(row !== null, 'no such lease', { id });
    this.#tables.remove('leases', key, row);
    this.#fixedCount -= Number(this.#leases.get(id)?.isFixed === true);
    this.#leases.delete(id);
  }

  /**
   * Remaining time at log time `nowMs`, which may be after the last entry. An overdue lease has 0
   * left until an entry expires it. While a new term has yet to start, a lease has its full time,
   * unless it is fixed.
   * @throws KvError LEASE_NOT_FOUND.
   */
  timeToLive(
    id: bigint,
    nowMs: number,
  ): Pick<LeaseTimeToLiveResult, 'remainingMs' | 'ttlMs' | 'isFixed'> {
    const lease = this.#find(id);
    const { ttlMs } = lease;
    if (this.#time.awaitsTerm && !lease.isFixed) return { remainingMs: ttlMs, ttlMs };
    const leftMs = this.#deadlineOf(lease) - Math.max(this.#time.logTimeMs, nowMs);
    return { remainingMs: Math.max(leftMs, 0), ttlMs, ...(lease.isFixed && { isFixed: true }) };
  }

  /** Null if the lease has ended. */
  lifeOf(id: bigint): LeaseLife | null {
    const lease = this.#living(id);
    return lease && { ttlMs: lease.ttlMs, deadlineMs: this.#deadlineOf(lease) };
  }

  /** Ids of unexpired leases, ascending. */
  list(): LeaseListResult['leases'] {
    const ids: bigint[] = [];
    for (const { key, value } of this.#tables.range('leases', EVERYTHING)) {
      if (!this.#isOver(readLease(value))) ids.push(leaseOf(key));
    }
    return ids;
  }

  #living(id: bigint): Lease | null {
    const lease = this.#leases.get(id);
    return lease === null || this.#isOver(lease) ? null : lease;
  }

  #find(id: bigint): Lease {
    const lease = this.#living(id);
    if (lease !== null) return lease;
    throw new KvError('LEASE_NOT_FOUND', 'requested lease not found');
  }

  #add(id: bigint, lease: Lease): void {
    if (this.count >= this.#limits.leasesMax) {
      throw new KvError('LEASES_FULL', `there are ${this.#limits.leasesMax} leases already`);
    }
    this.#write(id, lease, null);
    this.#leases.add(id, lease);
    this.#fixedCount += Number(lease.isFixed);
  }

  #replace(id: bigint, lease: Lease, was: Lease): void {
    this.#write(id, lease, this.#tables.get('leases', leaseKey(id)));
    this.#leases.update(id, lease);
    this.#fixedCount += Number(lease.isFixed) - Number(was.isFixed);
  }

  #write(id: bigint, lease: Lease, was: Uint8Array | null): void {
    this.#row.clear();
    this.#row.varint(lease.ttlMs);
    this.#row.varint(lease.renewedMs);
    if (lease.isFixed) this.#row.varint(IS_FIXED);
    this.#tables.put('leases', leaseKey(id), this.#row.view(), was);
  }

  // ── their keys ───────────────────────────────────────────────────────────────────────────────

  /** Moves a key between leases. Null means no lease. `tables` may be a draft. */
  move(key: Uint8Array, from: bigint | null, to: bigint | null, tables = this.#tables): void {
    if (from === to) return;
    if (from !== null) tables.remove('leaseKeys', attachmentKey(from, key), EMPTY_BYTES);
    if (to === null) return;
    tables.put('leaseKeys', attachmentKey(to, key), EMPTY_BYTES, null);
    this.checks.attach(to, key);
  }

  /** Copies of the lease's keys, in order. */
  *keysOf(id: bigint): Generator<Uint8Array> {
    for (const { key } of this.#tables.range('leaseKeys', attachmentsOf(id))) {
      yield attachedKeyOf(key).slice();
    }
  }
}

/** A row of `leases`. */
export function readLease(row: Uint8Array): Lease {
  const reader = new ByteReader(row);
  const ttlMs = reader.varint();
  const renewedMs = reader.varint();
  const isFixed = reader.remaining > 0 && reader.varint() === IS_FIXED;
  reader.end();
  return { ttlMs, renewedMs, isFixed };
}
