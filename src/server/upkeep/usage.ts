import type { MemberStatus } from '../../api/index.ts';
import type { Pace, Timer } from '../../io/index.ts';
import { StateView } from '../../kv/index.ts';
import { StoreError } from '../../store/index.ts';
import type { MemberState } from '../state/state.ts';
import { HistoryGauge } from './history-gauge.ts';
import { NEAR_SHARE, ROOM_SHARE } from './quota.ts';

/** With held history, the state may take this multiple of the quota. */
const ALLOWANCE = 2;
/** The gauge's error is at most this share of the quota. */
const MARK_SHARE = 1 / 512;

export interface UsageParts {
  readonly state: MemberState;
  readonly pacer: Pace;
  /** 0: no bound. */
  readonly quotaBytes: number;
  /** With a retention, history counts unless it is held. */
  readonly hasRetention: boolean;
  readonly logTimeMs: () => number;
  /** Called after each step of the gauge. */
  readonly onMeasured: () => void;
  readonly onDamage: (finding: StoreError) => void;
}

/**
 * The size of the state, and the part of it that counts against the quota. Held history does not
 * count. After its hold it stays exempt until it is compacted, or writes would wait for that.
 */
export class Usage {
  /** The last compact revision whose removals are flushed, so that the sizes show them. */
  freedRevision: number;
  readonly #parts: UsageParts;
  #flushedBytes = 0;
  /** The revisions whose history is or was held. Null while all history counts. */
  #exempt: { from: number; to: number } | null = null;
  #gauge: HistoryGauge | null = null;
  /** The compact revision that the gauge has seen last. */
  #gaugedCompaction = 0;
  /** Stored bytes for each byte of the gauge; null until it has caught up once. */
  #scale: number | null = null;
  /** Before the first measurement, writes go on unless they were refused already. */
  #isTrusting = false;
  /** The number of leases with a hold, and the revision at which it last changed. */
  #holders = 0;
  #askedRevision = 0;
  #step: Timer | null = null;
  #isClosed = false;

  constructor(parts: UsageParts) {
    const { compacting, compactRevision } = parts.state.machine;
    this.#parts = parts;
    this.freedRevision = compacting ? 0 : compactRevision;
    this.noteFlush();
  }

  /** Bytes after the last flush, without the parts of long commands, which may yet be refused. */
  get flushedBytes(): number {
    return this.#flushedBytes;
  }

  /** An upper bound of the present size. Unflushed bytes include rows that are gone again. */
  get storedBytes(): number {
    return this.#flushedBytes + this.#parts.state.unflushedBytes;
  }

  /** The part of `storedBytes` that counts against the quota. */
  get countedBytes(): number {
    const { storedBytes } = this;
    return this.#exempt === null
      ? storedBytes
      : Math.max(this.#ownBytes(), storedBytes / ALLOWANCE);
  }

  /** The part of `storedBytes` that is known not to count. */
  get heldBytes(): number {
    return this.#scale === null ? 0 : Math.round(this.storedBytes - this.#ownBytes());
  }

  /** True if held history is about to stop writes. */
  get exceedsAllowance(): boolean {
    const { quotaBytes } = this.#parts;
    return quotaBytes > 0 && this.#flushedBytes >= ROOM_SHARE * ALLOWANCE * quotaBytes;
  }

  /** True if the next flush or measurement may show that there is room. */
  get mayHaveRoom(): boolean {
    const { state, quotaBytes } = this.#parts;
    return this.#isMeasuring || this.countedBytes - state.unflushedBytes < ROOM_SHARE * quotaBytes;
  }

  /** See `MemberStatus.room`. */
  get room(): MemberStatus['room'] {
    const { state, quotaBytes } = this.#parts;
    if (this.#exempt === null || state.machine.holds.leases === 0) return undefined;
    const isMeasuring = this.#scale === null || (this.#gauge?.revision ?? 0) < this.#askedRevision;
    const usedBytes = isMeasuring ? this.storedBytes : this.#ownBytes() - this.#doubtBytes();
    const hasQuotas = state.machine.auth.quotas.length > 0;
    return { bytes: Math.max(0, Math.floor(quotaBytes - usedBytes)), isMeasuring, hasQuotas };
  }

  /** The oldest held revision from `from` on; null for none. */
  oldestHold(from: number): number | null {
    const { state, logTimeMs } = this.#parts;
    return state.machine.holds.oldest({ from, nowMs: logTimeMs() });
  }

  /** Call after each flush. */
  noteFlush(): void {
    const { store } = this.#parts.state;
    this.#flushedBytes = store.usage().usedBytes - this.#parts.state.durableStagedBytes;
  }

  /** Call after each entry and each flush. `isRefusing`: the quota is exhausted. */
  look(isRefusing: boolean): void {
    const { state, quotaBytes, pacer } = this.#parts;
    const { holds, revision, compactRevision, compacting } = state.machine;
    const matters = holds.leases > 0 || this.storedBytes >= NEAR_SHARE * quotaBytes;
    const held = quotaBytes > 0 && matters ? this.oldestHold(compactRevision) : null;
    if (held !== null) {
      if (this.#exempt === null) this.#isTrusting = !isRefusing;
      this.#exempt = { from: Math.min(held, this.#exempt?.from ?? held), to: revision };
    } else if (this.#exempt === null) return;
    else if (this.storedBytes < ROOM_SHARE * quotaBytes || this.freedRevision >= this.#exempt.to) {
      this.#exempt = null;
      return this.restart();
    }
    if (holds.leases !== this.#holders) this.#askedRevision = revision;
    this.#holders = holds.leases;
    if (compactRevision !== this.#gaugedCompaction) {
      this.#gaugedCompaction = compactRevision;
      this.#gauge?.forgetBefore(this.freedRevision);
      if (compactRevision > (this.#gauge?.revision ?? 0)) this.restart();
      this.#isTrusting = !isRefusing;
    }
    if (!compacting) this.#gauge ??= new HistoryGauge(MARK_SHARE * quotaBytes);
    if (this.#gauge === null || this.#isClosed) return;
    if (this.#gauge.revision < revision) {
      this.#step ??= pacer.schedule('awaited', () => this.#measure());
    } else if (compactRevision === this.freedRevision) {
      const weight = this.#gauge.liveBytes + this.#gauge.deadBytesAfter(compactRevision);
      this.#scale = this.storedBytes / Math.max(1, weight);
    }
  }

  /** Discards the measurement. Call it when a snapshot has replaced the state. */
  restart(): void {
    this.#gauge = null;
    this.#scale = null;
  }

  close(): void {
    this.#isClosed = true;
    this.#step?.cancel();
  }

  get #isMeasuring(): boolean {
    if (this.#exempt === null) return false;
    return this.#scale === null || this.#gauge?.revision !== this.#parts.state.machine.revision;
  }

  /** Stored bytes without exempt history. */
  #ownBytes(): number {
    const [gauge, exempt] = [this.#gauge, this.#exempt];
    if (gauge === null || exempt === null || this.#scale === null) {
      return this.#isTrusting ? 0 : this.storedBytes;
    }
    const after = (revision: number): number =>
      gauge.deadBytesAfter(Math.max(revision, this.freedRevision));
    const retained = this.#parts.hasRetention
      ? after(0) - after(exempt.from) + after(exempt.to)
      : 0;
    return Math.min(this.storedBytes, this.#scale * (gauge.liveBytes + retained));
  }

  /** Unflushed rows inflate the scale. A doubt must not make an undo refuse its work. */
  #doubtBytes(): number {
    const liveBytes = this.#gauge?.liveBytes ?? 0;
    return Math.max(0, Math.min(this.#parts.state.unflushedBytes, this.#ownBytes() - liveBytes));
  }

  #measure(): void {
    const { state, onMeasured, onDamage } = this.#parts;
    this.#step = null;
    try {
      this.#gauge?.step(new StateView(state.store, state.machine));
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.close();
      return error.code === 'CORRUPT' ? onDamage(error) : undefined;
    }
    onMeasured();
  }
}
