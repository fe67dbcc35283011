import { decodeAnswer, encodeCall, encodeCommand, type Operation } from '../../api/index.ts';
import type { Clock, Log, Pace, Random, Timer } from '../../io/index.ts';
import { StateView } from '../../kv/index.ts';
import type { StoreError } from '../../store/index.ts';
import type { MemberState } from '../state/state.ts';
import { Compactor } from './compactor.ts';
import { DELAY_MS_MAX, DelayedWrites } from './delayed-writes.ts';
import { DiskSpace } from './disk-space.ts';
import { EarlyFlush } from './early-flush.ts';
import type { AutoCompactionPolicy } from './policies.ts';
import { Quota } from './quota.ts';
import { helpsToEmpty } from './reserve.ts';
import { Scrub } from './scrub.ts';
import { Usage } from './usage.ts';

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
  /** True if the state includes an entry of the current term. */
  readonly isCurrent: () => boolean;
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
  readonly usage: Usage;
  readonly #scrub: Scrub;
  readonly #parts: HousekeepingParts;
  readonly #compactor: Compactor;
  /** The revision after the last put, and the machine's count of puts at that time. */
  #putRevision: number;
  #puts: number;
  /** The time at which the quota was reached; null while there is room. */
  #fullSinceMs: number | null = null;
  readonly #space: DiskSpace;
  readonly #earlyFlush: EarlyFlush;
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
    this.#putRevision = state.machine.revision;
    this.#puts = state.machine.tally.puts;
    const hasRetention = parts.autoCompaction !== null;
    this.usage = new Usage({ ...parts, hasRetention, onMeasured: () => this.#lookAtQuota() });
    this.usage.look(false);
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
    this.#compactor = this.#createCompactor();
    this.quota = new Quota({
      quotaBytes,
      log,
      usedBytes: () => this.usage.countedBytes,
      helpsToEmpty: (command) => helpsToEmpty(command, new StateView(state.store)),
      ...(!hasRetention && { isFreeing: () => this.#isFreeing() }),
    });
    this.delayed = new DelayedWrites({
      clock,
      revision: () => state.machine.revision,
      isFreeing: (revision) => this.quota.isFull && parts.leads() && this.#isFreeing(revision),
      isSpared: (command) => this.quota.spares(command),
    });
    state.onFlushed = () => {
      this.usage.noteFlush();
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
    state.onReplaced = () => {
      this.#scrub.restart();
      this.usage.restart();
    };
    this.#lookAtQuota();
    this.afterApply();
  }

  #createCompactor(): Compactor {
    const { clock, log, state, quotaBytes, autoCompaction, leads, isCurrent } = this.#parts;
    return new Compactor({
      clock,
      log,
      quotaBytes,
      retention: autoCompaction,
      usage: this.usage,
      disk: this.#space,
      isFull: () => this.quota.isFull,
      isOverdue: () => this.#isOverdue,
      machine: () => state.machine,
      leads: () => leads() && isCurrent(),
      compact: (revision, done) => this.#run({ type: 'compact', revision }, done),
    });
  }

  /**
   * True while a full state may still get room without an operator: history up to `revision`, or up
   * to the last put, can yet go. Later deletes do not count, because expiring keys would put the
   * verdict off for ever.
   */
  #isFreeing(revision = 0): boolean {
    if (this.#parts.autoCompaction !== null) return false;
    const wanted = Math.min(Math.max(revision, this.#putRevision), this.#compactor.limit);
    return this.usage.mayHaveRoom || this.usage.freedRevision < wanted;
  }

  /** The effects of the quota: counts since the start, and the history that is exempt now. */
  get tally(): Readonly<Record<'earlyCompactions' | 'delayedWrites' | 'heldBytes', number>> {
    const { earlyCompactions, delayed, usage } = this;
    return { earlyCompactions, delayedWrites: delayed.count, heldBytes: usage.heldBytes };
  }

  /** Compactions that this member has started because of the quota. */
  get earlyCompactions(): number {
    return this.#compactor.quotaRounds;
  }

  /** Completed scrubs that found no damage. */
  get scrubs(): number {
    return this.#scrub.passes;
  }

  /** The quota or the disk is full. A short delay of writes does not count. */
  get isOutOfSpace(): boolean {
    return this.quota.isExhausted || this.#isOverdue || this.#space.isFull;
  }

  get #isOverdue(): boolean {
    const sinceMs = this.#fullSinceMs;
    return sinceMs !== null && this.#parts.clock.nowMs() - sinceMs >= DELAY_MS_MAX;
  }

  /** See `DiskSpace.roomBytes`. */
  get roomBytes(): number | null {
    return this.#space.roomBytes;
  }

  close(): void {
    this.#closed = true;
    this.#compactor.close();
    this.usage.close();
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
    const { revision, tally } = state.machine;
    // Puts from the reserve must not put the verdict off either.
    if (tally.puts !== this.#puts && !quota.isExhausted && !this.#isOverdue)
      this.#putRevision = revision;
    this.#puts = tally.puts;
    this.usage.look(quota.isExhausted);
    quota.look();
    this.#compactor.look();
    this.#fullSinceMs = quota.isFull ? (this.#fullSinceMs ?? clock.nowMs()) : null;
    const { compacting, compactRevision } = state.machine;
    const hasFreed = !compacting && compactRevision !== this.usage.freedRevision;
    const isInDoubt = hasFreed || this.#compactor.needsFlush;
    if (!(quota.isFull || this.#space.isFull || isInDoubt) || this.#closed) return;
    if (this.#flushTimer !== null || this.#isFlushing) return;
    const isNear = quota.isNearlyReached || this.usage.storedBytes > this.usage.countedBytes;
    const isUrgent = isNear && (hasFreed || !quota.isExhausted) && !this.#space.isFull;
    this.#flushTimer = clock.setTimer(isUrgent ? URGENT_LOOK_MS : FREED_LOOK_MS, () => {
      this.#flushTimer = null;
      if (!this.#closed) this.#flushFreed();
    });
  }

  #flushFreed(): void {
    const { state } = this.#parts;
    const { compacting, compactRevision } = state.machine;
    const freed = compacting ? this.usage.freedRevision : compactRevision;
    if (state.unflushedBytes === 0 && freed === this.usage.freedRevision) return;
    const flushed = (): void => {
      this.#isFlushing = false;
      this.usage.freedRevision = freed;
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
