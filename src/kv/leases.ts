import {
  KvError,
  type LeaseGrant,
  type LeaseListResult,
  type LeaseTimeToLiveResult,
} from '../api/index.ts';
import { assert, ByteReader, ByteWriter, EMPTY_BYTES } from '../lib/index.ts';
import { Deadlines } from './deadlines.ts';
import { LeaseChecks } from './lease-checks.ts';
import type { KvLimits } from './limits.ts';
import { attachedKeyOf, attachmentKey, attachmentsOf, leaseKey, leaseOf } from './rows.ts';
import type { StateTime } from './state-time.ts';
import type { Tables } from './tables.ts';

const EVERYTHING = { from: new Uint8Array(0), to: null } as const;

/** A row of `leases`. */
interface Lease {
  /** Time to live, milliseconds of log time. */
  readonly ttlMs: number;
  /** Log time of the grant or the last keep-alive, in milliseconds. */
  readonly renewedMs: number;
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
 */
export class Leases {
  readonly checks: LeaseChecks;
  readonly #tables: Tables;
  readonly #limits: KvLimits;
  /** All leases, mirrored from their rows. */
  readonly #leases = new Deadlines<bigint, Lease>((lease) => this.#deadlineOf(lease));
  readonly #row = new ByteWriter();
  readonly #time: TimeOfLeases;

  constructor(options: {
    tables: Tables;
    limits: KvLimits;
    time: TimeOfLeases;
  }) {
    this.#tables = options.tables;
    this.#limits = options.limits;
    this.#time = options.time;
    this.checks = new LeaseChecks(options.tables, (id) => this.#living(id) !== null);
    for (const { key, value } of options.tables.range('leases', EVERYTHING)) {
      this.#leases.add(leaseOf(key), readLease(value));
    }
  }

  /** Number of leases, including expired ones that are not yet removed. */
  get count(): number {
    return this.#leases.count;
  }

  /**
   * Log time (ms) of the next possible expiry; null without leases. Never late, and at most one
   * time to live early. If a term has yet to start, it is now, because leases restart from there.
   */
  get nextDeadlineMs(): number | null {
    if (this.count > 0 && this.#time.awaitsTerm) return this.#time.logTimeMs;
    return this.#leases.nextMs;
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

  #deadlineOf({ renewedMs, ttlMs }: Lease): number {
    return Math.max(renewedMs, this.#time.termStart.timeMs) + ttlMs;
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
    if (this.count >= this.#limits.leasesMax) {
      throw new KvError('LEASES_FULL', `there are ${this.#limits.leasesMax} leases already`);
    }
    const ttlMs = Math.max(askedMs, this.#limits.leaseTtlMsMin);
    const lease = { ttlMs, renewedMs: this.#time.logTimeMs };
    this.#write(id, lease, null);
    this.#leases.add(id, lease);
    return ttlMs;
  }

  /**
   * Returns the time to live from now, milliseconds.
   * @throws KvError LEASE_NOT_FOUND.
   */
  keepAlive(id: bigint): number {
    const { ttlMs } = this.#find(id);
    const was = this.#tables.get('leases', leaseKey(id));
    const lease = { ttlMs, renewedMs: this.#time.logTimeMs };
    this.#write(id, lease, was);
    this.#leases.update(id, lease);
    return ttlMs;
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
    this.#leases.delete(id);
  }

  /**
   * Remaining time at log time `nowMs`, which may be after the last entry. An overdue lease has 0
   * left until an entry expires it. While a new term has yet to start, a lease has its full time.
   * @throws KvError LEASE_NOT_FOUND.
   */
  timeToLive(id: bigint, nowMs: number): Pick<LeaseTimeToLiveResult, 'remainingMs' | 'ttlMs'> {
    const lease = this.#find(id);
    const { ttlMs } = lease;
    if (this.#time.awaitsTerm) return { remainingMs: ttlMs, ttlMs };
    const leftMs = this.#deadlineOf(lease) - Math.max(this.#time.logTimeMs, nowMs);
    return { remainingMs: Math.max(leftMs, 0), ttlMs };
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

  #write(id: bigint, lease: Lease, was: Uint8Array | null): void {
    this.#row.clear();
    this.#row.varint(lease.ttlMs);
    this.#row.varint(lease.renewedMs);
    this.#tables.put('leases', leaseKey(id), this.#row.view(), was);
  }

  // ── their keys ───────────────────────────────────────────────────────────────────────────────

  /** Moves a key between leases. Null means no lease. */
  move(key: Uint8Array, from: bigint | null, to: bigint | null): void {
    if (from === to) return;
    if (from !== null) this.#tables.remove('leaseKeys', attachmentKey(from, key), EMPTY_BYTES);
    if (to === null) return;
    this.#tables.put('leaseKeys', attachmentKey(to, key), EMPTY_BYTES, null);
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
  reader.end();
  return { ttlMs, renewedMs };
}
