import { type Clock, type Log, RepeatGate, type Timer } from '../../io/index.ts';
import type { KvStateMachine } from '../../kv/index.ts';
import {
  AGE_MS_MIN,
  type AutoCompactionPolicy,
  byDisk,
  byQuota,
  byRetention,
  dueBytesOf,
  type Past,
  rhythmOf,
} from './policies.ts';
import { ROOM_SHARE } from './quota.ts';
import type { Usage } from './usage.ts';

/** Time between two notes of a recent revision. */
const SAMPLE_MS = 100;
/** Time between two checks while a compaction is due. A follower only waits for the leadership. */
const LOOK_MS = { leader: 10, follower: 200 } as const;
/** Each hold that ends early is another loss, so the log names this many in a row. */
const HOLD_WARNINGS_MAX = 10;

export interface CompactorParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Null: quota and disk decide. */
  readonly retention: AutoCompactionPolicy | null;
  /** 0: no bound. */
  readonly quotaBytes: number;
  readonly usage: Pick<
    Usage,
    'flushedBytes' | 'storedBytes' | 'freedRevision' | 'exceedsAllowance' | 'oldestHold'
  >;
  /** True from the quota on, until there is room again. */
  readonly isFull: () => boolean;
  /** True if that has lasted longer than a write waits. */
  readonly isOverdue: () => boolean;
  readonly disk: { readonly isNearlyFull: boolean; readonly isAtReserve: boolean };
  readonly machine: () => Pick<KvStateMachine, 'revision' | 'compactRevision'>;
  /** True on a leader that has applied all entries of earlier terms, with their holds. */
  readonly leads: () => boolean;
  /** Asks the cluster to compact. Calls `done` after any answer. */
  readonly compact: (revision: number, done: () => void) => void;
}

/**
 * The only source of automatic compactions (decision 0024). It asks the policies for a revision,
 * and stops at the oldest hold. Every member notes how revisions grow, so that a new leader can go
 * on at once. It sends the same command as an operator, so members of every build stay equal.
 */
export class Compactor {
  readonly #parts: CompactorParts;
  readonly #gate: RepeatGate;
  readonly #recent: Samples;
  readonly #old: Samples;
  /** The revision that retention or disk asked for last. A hold may delay it. */
  #expiredRevision = 0;
  /** The smallest usage since the last compaction was flushed; 0 before the first. */
  #floorBytes = 0;
  #freedRevision: number;
  #quotaRounds = 0;
  #endedHolds = 0;
  #isAsking = false;
  #ageTimer: Timer;
  #dueTimer: Timer | null = null;
  #isClosed = false;

  constructor(parts: CompactorParts) {
    this.#parts = parts;
    this.#gate = new RepeatGate(parts.log, parts.clock);
    this.#freedRevision = parts.usage.freedRevision;
    this.#recent = new Samples(parts.clock, { gapMs: SAMPLE_MS, ageMs: AGE_MS_MIN });
    this.#old = new Samples(parts.clock, { gapMs: 0, ageMs: rhythmOf(parts.retention).ageMs });
    this.#ageTimer = this.#checkAgesLater();
  }

  /** Compactions that this member has asked for because of the quota. */
  get quotaRounds(): number {
    return this.#quotaRounds;
  }

  /** True if only a flush can tell whether a compaction is due. */
  get needsFlush(): boolean {
    const { storedBytes, flushedBytes } = this.#parts.usage;
    return this.#isCrowdedAt(storedBytes) && !this.#isCrowdedAt(flushedBytes) && this.#canCompact();
  }

  /** The newest revision that holds allow to compact to. Without room, the oldest one ends. */
  get limit(): number {
    const { usage, disk, machine } = this.#parts;
    const { revision, compactRevision } = machine();
    const held = usage.oldestHold(compactRevision);
    const mustEnd =
      held === compactRevision &&
      held === usage.freedRevision &&
      (usage.exceedsAllowance || disk.isAtReserve);
    return (mustEnd ? usage.oldestHold(held + 1) : held) ?? revision;
  }

  /** Call after each entry and each flush. */
  look(): void {
    const { clock, machine, usage, leads } = this.#parts;
    const { freedRevision, flushedBytes } = usage;
    const hasFreed = freedRevision !== this.#freedRevision;
    this.#freedRevision = freedRevision;
    this.#floorBytes = hasFreed ? flushedBytes : Math.min(this.#floorBytes, flushedBytes);
    this.#recent.note(machine().revision);
    if (this.#dueTimer !== null || this.#isClosed) return;
    const isDue = this.#isCrowdedAt(flushedBytes) || this.#expiredRevision > freedRevision;
    if (!isDue || !this.#canCompact()) return;
    this.#dueTimer = clock.setTimer(leads() ? LOOK_MS.leader : LOOK_MS.follower, () => {
      this.#dueTimer = null;
      if (this.#canCompact()) this.#maybeCompact();
      this.look();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#ageTimer.cancel();
    this.#dueTimer?.cancel();
  }

  #checkAgesLater(): Timer {
    const { clock, retention, disk, machine, leads } = this.#parts;
    return clock.setTimer(rhythmOf(retention).everyMs, () => {
      this.#ageTimer = this.#checkAgesLater();
      this.#old.note(machine().revision);
      const past = this.#pastBy(this.#old);
      if (!leads()) this.#expiredRevision = 0;
      else if (retention !== null) this.#expiredRevision = byRetention(retention, past);
      else this.#expiredRevision = disk.isNearlyFull ? byDisk(past) : 0;
      if (this.#expiredRevision > past.compactRevision) this.#maybeCompact();
      this.look();
    });
  }

  #pastBy(samples: Samples): Past {
    const { revision, compactRevision } = this.#parts.machine();
    return { revision, compactRevision, revisionOfAge: (ageMs) => samples.revisionOfAge(ageMs) };
  }

  /** False until the usage shows the effect of the last round. */
  #canCompact(): boolean {
    const { compactRevision } = this.#parts.machine();
    return compactRevision === this.#parts.usage.freedRevision && this.limit > compactRevision;
  }

  #isCrowdedAt(bytes: number): boolean {
    const { retention, quotaBytes, isFull } = this.#parts;
    if (retention !== null || quotaBytes === 0) return false;
    if (isFull() && bytes >= ROOM_SHARE * quotaBytes) return true;
    return bytes >= dueBytesOf({ quotaBytes, floorBytes: this.#floorBytes });
  }

  #maybeCompact(): void {
    const { log, usage, quotaBytes, retention, isOverdue, leads, compact } = this.#parts;
    const past = this.#pastBy(this.#recent);
    const early = this.#isCrowdedAt(usage.flushedBytes) ? byQuota(past, isOverdue()) : 0;
    const revision = Math.min(Math.max(early, this.#expiredRevision), this.limit);
    if (this.#isAsking || revision <= past.compactRevision || !leads()) return;
    const sizes = { usedBytes: usage.flushedBytes, quotaBytes };
    const held = usage.oldestHold(past.compactRevision) ?? revision;
    if (held < revision) {
      const said = 'a hold on history ends early: there is no room for it';
      this.#gate.warn(`hold ${this.#endedHolds++ % HOLD_WARNINGS_MAX}`, said, {
        revision: held,
        ...sizes,
      });
    }
    if (early > this.#expiredRevision) {
      this.#quotaRounds++;
      const fields = { revision, keptRevisions: past.revision - revision, ...sizes };
      this.#gate.warn('early', 'compacting history early: the state is near its quota', fields);
    } else if (retention === null) {
      const reason = 'there is little room left, so history older than an hour is compacted';
      log.warn(`compacting history: ${reason}`, { revision });
    } else log.info('compacting history', { revision });
    // If this is refused, the next check of the ages asks again.
    if (revision >= this.#expiredRevision) this.#expiredRevision = 0;
    this.#isAsking = true;
    compact(revision, () => {
      this.#isAsking = false;
    });
  }
}

/** Revisions by the monotonic clock, about `gapMs` apart, back to the age `ageMs`. */
class Samples {
  readonly #clock: Clock;
  readonly #span: { readonly gapMs: number; readonly ageMs: number };
  readonly #notes: { readonly atMs: number; readonly revision: number }[] = [];

  constructor(clock: Clock, span: { readonly gapMs: number; readonly ageMs: number }) {
    this.#clock = clock;
    this.#span = span;
  }

  note(revision: number): void {
    const [notes, atMs] = [this.#notes, this.#clock.nowMs()];
    // The last note is always the newest, so the end of a burst ages even if nothing follows.
    const before = notes.at(-2);
    if (before !== undefined && atMs - before.atMs < this.#span.gapMs) notes.pop();
    notes.push({ atMs, revision });
    while (notes[1] !== undefined && notes[1].atMs <= atMs - this.#span.ageMs) notes.shift();
  }

  revisionOfAge(ageMs: number): number {
    const untilMs = this.#clock.nowMs() - ageMs;
    return this.#notes.findLast(({ atMs }) => atMs <= untilMs)?.revision ?? 0;
  }
}
