import type { Raft } from '../raft/index.ts';
import type { Backlog } from './backlog.ts';
import type { ReplicaOptions } from './options.ts';
import { StallReport } from './stall-report.ts';

type Parts = Pick<ReplicaOptions, 'id' | 'wal' | 'clock' | 'log' | 'timing'>;

/** A commit is slow if it takes this share of the election timeout. */
const SLOW_SHARE = 1 / 3;
/** Commands of this size that wait together saturate a disk, even before a commit is slow. */
const BURST_BYTES = 2 * 1024 * 1024;
/** Saturated disks take turns at being the slowest, so a slow commit counts for this long. */
const SLOW_KEPT_MS = 10_000;

/** Reports a stalled or dead disk, and makes a leader with a stalled one step down. */
export class DiskWatch {
  readonly #parts: Parts;
  readonly #raft: Raft;
  readonly #deadMs: number;
  readonly #report: StallReport;
  /** When the last process pause ended. No write could be seen to finish during it. */
  #awokeMs: number;
  /** An uncommitted entry whose commit is timed; null if there is none. */
  #probe: { readonly index: number; readonly sinceMs: number } | null = null;
  /** When the disks last seemed saturated; null if they never did. */
  #slowMs: number | null = null;

  /** @param deadMs A write that takes this long means that the disk is dead. */
  constructor(parts: Parts, raft: Raft, deadMs: number) {
    this.#parts = parts;
    this.#raft = raft;
    this.#deadMs = deadMs;
    this.#report = new StallReport(parts.timing.requestTimeoutMs);
    this.#awokeMs = parts.clock.nowMs();
  }

  /** The process was paused until now. */
  awoke(): void {
    this.#awokeMs = this.#parts.clock.nowMs();
  }

  /** The latest wait for this disk that reached the request timeout; 0 if there was none lately. */
  get stalledMs(): number {
    return this.#report.waitedMs;
  }

  /** The highest index that this member will apply soon, even without a leader. */
  get applicableIndex(): number {
    const { wal, timing } = this.#parts;
    const { commitIndex, durableIndex } = this.#raft;
    const isStalled = (wal.waitingMs() ?? 0) >= timing.electionTimeoutMs;
    return isStalled ? Math.min(commitIndex, durableIndex) : commitIndex;
  }

  /**
   * @param parked The commands that wait for the log.
   * @param blockedMs See `StateKeeper.blockedMs`.
   * @throws Error when the disk is dead. One that is only full is not.
   */
  tick(parked: Backlog, blockedMs: number): void {
    const { id, wal, clock, log, timing } = this.#parts;
    const raft = this.#raft;
    const nowMs = clock.nowMs();
    const waitingMs = Math.floor(Math.min(wal.waitingMs() ?? 0, nowMs - this.#awokeMs));
    const hungMs = wal.lacksRoom === true ? 0 : waitingMs;
    if (hungMs >= this.#deadMs) {
      throw new Error(`the disk has not finished a write for ${hungMs} ms`);
    }
    this.#report.note(Math.max(hungMs, blockedMs), nowMs);
    this.#timeCommits(nowMs);
    if (parked.bytes >= BURST_BYTES) this.#slowMs = nowMs;
    if (raft.role !== 'leader' || waitingMs < timing.electionTimeoutMs) return;
    // The others commit without this disk. If they are slow too, no other leader would be faster.
    const areAllSlow = this.#slowMs !== null && nowMs - this.#slowMs < SLOW_KEPT_MS;
    if (areAllSlow && waitingMs < timing.requestTimeoutMs) return;
    const { voters, outgoingVoters } = raft.confState;
    if ([...voters, ...outgoingVoters].every((voter) => voter === id)) return;
    log.warn('the disk is stalled: stepping down', { waitingMs });
    raft.stepDown();
  }

  #timeCommits(nowMs: number): void {
    const { role, commitIndex, lastIndex: index } = this.#raft;
    if (role !== 'leader' || commitIndex === index) this.#probe = null;
    else if (this.#probe === null || this.#probe.index <= commitIndex) {
      this.#probe = { index, sinceMs: nowMs };
    } else if (nowMs - this.#probe.sinceMs >= SLOW_SHARE * this.#parts.timing.electionTimeoutMs) {
      this.#slowMs = nowMs;
    }
  }
}
