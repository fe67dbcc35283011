import { decodeAnswer, encodeCall, encodeCommand, type Operation } from '../../api/index.ts';
import type { Clock, Log, Pace, Random, Timer } from '../../io/index.ts';
import type { StoreError } from '../../store/index.ts';
import type { MemberState } from '../state/state.ts';
import { AutoCompaction, type AutoCompactionPolicy } from './auto-compaction.ts';
import { DELAY_MS_MAX, DelayedWrites } from './delayed-writes.ts';
import { DiskSpace } from './disk-space.ts';
import { EarlyCompaction } from './early-compaction.ts';
import { EarlyFlush } from './early-flush.ts';
import { Quota, ROOM_SHARE } from './quota.ts';
import { Scrub } from './scrub.ts';

/** The longest delay in noticing an expired lease while no client writes. */
const LEASE_LOOK_MS = 200;
/** Time between two compaction steps while no client writes. */
const COMPACTION_STEP_MS = 10;
/** After this many steps, each one follows the last at once. Millions of rows need that. */
const SLOW_STEPS = 200;
/** Steps are slow again while this much waits for a flush. */
const QUICK_UNFLUSHED_BYTES_MAX = 2 * 1024 * 1024;
/** The longest delay in noticing freed space, in a full state or after a compaction. */
const FREED_LOOK_MS = 200;
/** The same while writes wait for that space, or soon may. */
const URGENT_LOOK_MS = 10;

/** Applies if no retention is configured and the disk is nearly full. */
const SCARCE_POLICY: AutoCompactionPolicy = { mode: 'periodic', retentionMs: 3_600_000 };
const SCARCE_INTERVAL_MS = 60_000;
const SCARCE_REASON = 'there is little room left, so history older than an hour is compacted';

export interface HousekeepingParts {
  readonly clock: Clock;
  readonly pacer: Pace;
  readonly log: Log;
  readonly random: Random;
  readonly state: MemberState;
  /** 0: no bound. */
  readonly quotaBytes: number;
  /** Bytes of the disk that writes leave free: see `DiskSpace`. */
  readonly reserveBytes: number;
  /** null: history is compacted when somebody asks, or when there is little room. */
  readonly autoCompaction: AutoCompactionPolicy | null;
  /** Time between two scrubs of all stored data; 0: never. */
  readonly scrubIntervalMs: number;
  /** The state is damaged: the member has to stop. */
  readonly onDamage: (finding: StoreError) => void;
  /** The disk became full, or has room again. */
  readonly onRoomChange: () => void;
  readonly leads: () => boolean;
  /** Log time now, milliseconds. */
  readonly logTimeMs: () => number;
  readonly execute: (command: Uint8Array, reply: (answer: Uint8Array) => void) => void;
}

/**
 * A member's background work: it watches quota and disk, and compacts old revisions. Each log entry
 * removes a bounded number of compacted rows, so that all members do the same. If no client writes,
 * the leader appends empty entries until the compaction is done. It also appends one when the
 * leases need it.
 */
export class Housekeeping {
  readonly quota: Quota;
  readonly delayed: DelayedWrites;
  /** Bytes that the state took after the last flush. */
  #flushedBytes: number;
  readonly #scrub: Scrub;
  readonly #parts: HousekeepingParts;
  readonly #autoCompaction: AutoCompaction;
  /** Null without a quota, and if the operator has chosen a retention. */
  readonly #earlyCompaction: EarlyCompaction | null;
  /** The time at which the quota was reached; null while there is room. */
  #fullSinceMs: number | null = null;
  readonly #space: DiskSpace;
  readonly #earlyFlush: EarlyFlush;
  /** The last compaction whose removals are all flushed. */
  #flushedCompaction: number;
  /** Set from planning a step until it is answered. */
  #stepTimer: Timer | null = null;
  /** Steps that this member has proposed since the state last had none to do. */
  #steps = 0;
  #leaseTimer: Timer | null = null;
  #flushTimer: Timer | null = null;
  /** One flush at a time, because more would only keep a slow disk busy. */
  #isFlushing = false;
  #closed = false;

  constructor(parts: HousekeepingParts) {
    const { clock, log, state, quotaBytes, reserveBytes } = parts;
    this.#parts = parts;
    this.#earlyFlush = new EarlyFlush(parts, state);
    this.#flushedBytes = state.store.usage().usedBytes;
    const usedBytes = (): number => this.#flushedBytes + state.unflushedBytes;
    this.#flushedCompaction = state.machine.compacting ? 0 : state.machine.compactRevision;
    this.#space = new DiskSpace({
      clock,
      log,
      freeBytes: () => state.store.freeBytes(),
      reusableBytes: () => {
        const { fileBytes, usedBytes: inUse } = state.store.usage();
        return fileBytes - inUse;
      },
      reserveBytes,
      onChange: () => {
        state.lacksRoom = this.#space.isFull;
        this.#lookAtQuota();
        parts.onRoomChange();
      },
    });
    this.#earlyCompaction = this.#createEarlyCompaction(usedBytes);
    const freeing = this.#earlyCompaction === null ? {} : { isFreeing: () => this.#isFreeing() };
    this.quota = new Quota({ quotaBytes, log, usedBytes, ...freeing });
    this.delayed = new DelayedWrites({
      clock,
      revision: () => state.machine.revision,
      isFreeing: (revision) => this.quota.isFull && parts.leads() && this.#isFreeing(revision),
    });
    this.#autoCompaction = this.#createAutoCompaction();
    state.onFlushed = () => {
      this.#flushedBytes = state.store.usage().usedBytes;
      this.#lookAtQuota();
    };
    this.#scrub = new Scrub({
      clock,
      pacer: parts.pacer,
      log,
      store: () => state.store,
      intervalMs: parts.scrubIntervalMs,
      onDamage: parts.onDamage,
    });
    state.onReplaced = () => this.#scrub.restart();
    this.#lookAtQuota();
    this.afterApply();
  }

  #createAutoCompaction(): AutoCompaction {
    const { clock, log, state, autoCompaction: policy, leads } = this.#parts;
    const common = {
      clock,
      log,
      revision: () => state.machine.revision,
      compact: (revision: number) => this.#run({ type: 'compact', revision }),
    };
    if (policy !== null) return new AutoCompaction({ ...common, policy, leads });
    return new AutoCompaction({
      ...common,
      policy: SCARCE_POLICY,
      intervalMs: SCARCE_INTERVAL_MS,
      reason: SCARCE_REASON,
      leads: () => leads() && this.#space.isNearlyFull,
    });
  }

  #createEarlyCompaction(usedBytes: () => number): EarlyCompaction | null {
    const { clock, log, state, quotaBytes, autoCompaction, leads } = this.#parts;
    if (quotaBytes === 0 || autoCompaction !== null) return null;
    return new EarlyCompaction({
      clock,
      log,
      quotaBytes,
      usedBytes,
      leads,
      isFull: () => this.quota.isFull,
      machine: () => state.machine,
      freedRevision: () => this.#flushedCompaction,
      compact: (revision, done) => this.#run({ type: 'compact', revision }, done),
    });
  }

  /**
   * True while a full state may still get room without an operator. A flush may be enough, because
   * unflushed bytes include rows that are gone again, such as the kept answers of sessions.
   */
  #isFreeing(revision?: number): boolean {
    if (this.#earlyCompaction === null) return false;
    const mayFitOnDisk = this.#flushedBytes < ROOM_SHARE * this.#parts.quotaBytes;
    return mayFitOnDisk || this.#earlyCompaction.mayFree(revision);
  }

  /** Compactions that this member has started because of the quota. */
  get earlyCompactions(): number {
    return this.#earlyCompaction?.rounds ?? 0;
  }

  /** Completed scrubs that found no damage. */
  get scrubs(): number {
    return this.#scrub.passes;
  }

  /** The quota or the disk is full. A short delay of writes does not count. */
  get isOutOfSpace(): boolean {
    const nowMs = this.#parts.clock.nowMs();
    const isLong = this.#fullSinceMs !== null && nowMs - this.#fullSinceMs >= DELAY_MS_MAX;
    return this.quota.isExhausted || isLong || this.#space.isFull;
  }

  /** See `DiskSpace.roomBytes`. */
  get roomBytes(): number | null {
    return this.#space.roomBytes;
  }

  close(): void {
    this.#closed = true;
    this.#autoCompaction.close();
    this.#earlyCompaction?.close();
    this.delayed.close();
    this.#space.close();
    this.#earlyFlush.close();
    this.#scrub.close();
    this.#flushTimer?.cancel();
    this.#stepTimer?.cancel();
    this.#leaseTimer?.cancel();
  }

  /** Something was applied: the state has grown, and a compaction may have something to do. */
  afterApply(): void {
    this.#lookAtQuota();
    this.#watchLeases();
    this.#earlyFlush.afterApply();
    this.#planStep({ mayHurry: false });
  }

  #planStep({ mayHurry }: { readonly mayHurry: boolean }): void {
    const { clock, pacer, state } = this.#parts;
    if (!state.machine.hasSteps) this.#steps = 0;
    else if (this.#stepTimer === null && !this.#closed) {
      const isQuick =
        mayHurry && this.#steps >= SLOW_STEPS && state.unflushedBytes < QUICK_UNFLUSHED_BYTES_MAX;
      this.#stepTimer = isQuick
        ? pacer.schedule('urgent', () => this.#step())
        : clock.setTimer(COMPACTION_STEP_MS, () => this.#step());
    }
  }

  #step(): void {
    const { state, leads } = this.#parts;
    const { appliedIndex } = state;
    const done = (): void => {
      this.#stepTimer = null;
      // A refused step must not be repeated at once.
      this.#planStep({ mayHurry: state.appliedIndex > appliedIndex });
    };
    if (!leads() || !state.machine.hasSteps) return done();
    this.#steps++;
    this.#run({ type: 'skip' }, done);
  }

  /**
   * Flushes recent removals, because usage is known only after a flush. In a full state or after a
   * compaction, there may be too few writes to trigger one.
   */
  #lookAtQuota(): void {
    const { clock, state } = this.#parts;
    const { quota } = this;
    // Early compaction must see new puts before the quota asks it, and must then see the verdict.
    this.#earlyCompaction?.look();
    quota.look();
    if (quota.isFull) this.#earlyCompaction?.look();
    this.#fullSinceMs = quota.isFull ? (this.#fullSinceMs ?? clock.nowMs()) : null;
    const { compacting, compactRevision } = state.machine;
    const hasFreed = !compacting && compactRevision !== this.#flushedCompaction;
    if (!(quota.isFull || this.#space.isFull || hasFreed) || this.#closed) return;
    if (this.#flushTimer !== null || this.#isFlushing) return;
    const isUrgent =
      quota.isNearlyReached && (hasFreed || !quota.isExhausted) && !this.#space.isFull;
    this.#flushTimer = clock.setTimer(isUrgent ? URGENT_LOOK_MS : FREED_LOOK_MS, () => {
      this.#flushTimer = null;
      if (!this.#closed) this.#flushFreed();
    });
  }

  #flushFreed(): void {
    const { state } = this.#parts;
    const { compacting, compactRevision } = state.machine;
    const freed = compacting ? this.#flushedCompaction : compactRevision;
    if (state.unflushedBytes === 0 && freed === this.#flushedCompaction) return;
    const flushed = (): void => {
      this.#isFlushing = false;
      this.#flushedCompaction = freed;
      this.#lookAtQuota();
    };
    if (state.unflushedBytes === 0) return flushed();
    this.#isFlushing = true;
    // The replica gets any error at its own next flush, and stops unless the disk is only full.
    state.flush(flushed);
  }

  /** Leases and abandoned parts end by log time, and log time passes with entries. */
  #watchLeases(): void {
    const { clock, state, leads, logTimeMs } = this.#parts;
    if (this.#leaseTimer !== null || this.#closed) return;
    if (state.machine.leases === 0 && state.machine.stagedDeadlineMs === null) return;
    this.#leaseTimer = clock.setTimer(LEASE_LOOK_MS, () => {
      this.#leaseTimer = null;
      const { nextLeaseDeadlineMs, stagedDeadlineMs } = state.machine;
      const isDue = (deadlineMs: number | null) => deadlineMs !== null && deadlineMs <= logTimeMs();
      if ((isDue(nextLeaseDeadlineMs) || isDue(stagedDeadlineMs)) && leads())
        this.#run({ type: 'skip' });
      this.#watchLeases();
    });
  }

  /** A refusal is harmless: another leader will run the operation, or it has already run. */
  #run(operation: Operation, done?: () => void): void {
    const command = encodeCommand({ type: 'operation', session: null, operation });
    // No client sent this, so it needs no user. Older builds know neither callers nor users.
    const { enabled } = this.#parts.state.machine.auth.state;
    const sent = enabled ? encodeCall({ caller: null, command }) : command;
    this.#parts.execute(sent, (bytes) => {
      done?.();
      const answer = decodeAnswer(bytes);
      if (answer.type !== 'error') return;
      const { code, message } = answer;
      this.#parts.log.debug('housekeeping refused', { operation: operation.type, code, message });
    });
  }
}
