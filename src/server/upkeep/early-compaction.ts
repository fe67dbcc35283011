import { type Clock, type Log, RepeatGate, type Timer } from '../../io/index.ts';
import type { KvStateMachine } from '../../kv/index.ts';
import { NEAR_SHARE } from './quota.ts';

/** Younger revisions stay, so that current watchers and short transactions are not disturbed. */
const AGE_MS_MIN = 1_000;
/** Time between two notes of the revision. */
const SAMPLE_MS = 100;
/** Time between two checks while a compaction is due. A follower only waits for the leadership. */
const LOOK_MS = { leader: 10, follower: 200 } as const;

export interface EarlyCompactionParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Bytes that the state may take; from 1. */
  readonly quotaBytes: number;
  readonly usedBytes: () => number;
  /** True from the quota on, until there is room again. */
  readonly isFull: () => boolean;
  readonly machine: () => Pick<KvStateMachine, 'revision' | 'compactRevision' | 'tally'>;
  /** The last compact revision whose removals are flushed, so that `usedBytes` shows them. */
  readonly freedRevision: () => number;
  readonly leads: () => boolean;
  /** Asks the cluster to compact. Calls `done` after any answer. */
  readonly compact: (revision: number, done: () => void) => void;
}

/**
 * Gives up history before the quota refuses writes. Each round compacts the older half of the
 * revisions, because the size of the history is not known beforehand. The first round starts at
 * 80 % of the quota. A later one also waits until half of the room that the last one left is used.
 * So large live data still keep some history. At the quota, rounds follow without a pause.
 *
 * It sends the same command as an operator, so members of every build stay equal.
 */
export class EarlyCompaction {
  readonly #parts: EarlyCompactionParts;
  readonly #gate: RepeatGate;
  /** Oldest first. Only the first one can be older than `AGE_MS_MIN` after a new note. */
  readonly #samples: { readonly atMs: number; readonly revision: number }[] = [];
  /** The smallest usage since the last compaction was flushed; 0 before the first. */
  #floorBytes = 0;
  #freedRevision: number;
  /** The revision after the last put, and the machine's count of puts at that time. */
  #putRevision: number;
  #puts: number;
  #rounds = 0;
  #isAsking = false;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(parts: EarlyCompactionParts) {
    this.#parts = parts;
    this.#gate = new RepeatGate(parts.log, parts.clock);
    this.#freedRevision = parts.freedRevision();
    this.#putRevision = parts.machine().revision;
    this.#puts = parts.machine().tally.puts;
  }

  /** Compactions that this member has asked for. */
  get rounds(): number {
    return this.#rounds;
  }

  /**
   * True while history up to `revision`, or up to the last put, may still take space. Later deletes
   * do not count, because expiring keys would put the verdict off for ever.
   */
  mayFree(revision = 0): boolean {
    return this.#parts.freedRevision() < Math.max(revision, this.#putRevision);
  }

  /** Call after each entry and each flush. */
  look(): void {
    const { clock, machine, usedBytes, freedRevision, leads } = this.#parts;
    const { revision, tally } = machine();
    if (tally.puts !== this.#puts) this.#putRevision = revision;
    this.#puts = tally.puts;
    const hasFreed = freedRevision() !== this.#freedRevision;
    this.#freedRevision = freedRevision();
    this.#floorBytes = hasFreed ? usedBytes() : Math.min(this.#floorBytes, usedBytes());
    this.#note(revision);
    if (this.#timer !== null || this.#isClosed || !this.#isDue()) return;
    this.#timer = clock.setTimer(leads() ? LOOK_MS.leader : LOOK_MS.follower, () => {
      this.#timer = null;
      if (leads() && this.#isDue()) this.#maybeCompact();
      this.look();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #note(revision: number): void {
    const atMs = this.#parts.clock.nowMs();
    const samples = this.#samples;
    const last = samples.at(-1);
    if (last !== undefined && atMs - last.atMs < SAMPLE_MS) return;
    samples.push({ atMs, revision });
    while ((samples[1]?.atMs ?? atMs) <= atMs - AGE_MS_MIN) samples.shift();
  }

  #isDue(): boolean {
    const { quotaBytes, usedBytes, isFull, machine, freedRevision } = this.#parts;
    const { revision, compactRevision } = machine();
    if (compactRevision === revision || compactRevision !== freedRevision()) return false;
    const dueBytes = Math.max(NEAR_SHARE * quotaBytes, (this.#floorBytes + quotaBytes) / 2);
    return isFull() || usedBytes() >= dueBytes;
  }

  #maybeCompact(): void {
    const { clock, machine, usedBytes, quotaBytes, compact } = this.#parts;
    const { revision: newest, compactRevision } = machine();
    const aged = this.#samples.findLast(({ atMs }) => atMs <= clock.nowMs() - AGE_MS_MIN);
    const revision = Math.min(Math.ceil((compactRevision + newest) / 2), aged?.revision ?? 0);
    if (this.#isAsking || revision <= compactRevision) return;
    this.#isAsking = true;
    this.#rounds++;
    this.#gate.warn('early', 'compacting history early: the state is near its quota', {
      revision,
      keptRevisions: newest - revision,
      usedBytes: usedBytes(),
      quotaBytes,
    });
    compact(revision, () => {
      this.#isAsking = false;
    });
  }
}
