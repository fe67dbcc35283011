import type { Raft } from '../raft/index.ts';

type Core = Pick<Raft, 'role' | 'commitIndex' | 'lastIndex'>;

/** A report lasts for this many request timeouts. Slow disks commit in bursts, so it would flap. */
const KEPT_TIMEOUTS = 2;

/** Notices that a leader's writes wait longer for their commit than callers do. */
export class CommitWatch {
  readonly #raft: Core;
  readonly #timeoutMs: number;
  /** The end of the log at each tick at which it had grown. At most one per uncommitted entry. */
  #ends: { readonly index: number; readonly atMs: number }[] = [];
  #overdue: { readonly waitedMs: number; readonly atMs: number } | null = null;

  constructor(raft: Core, requestTimeoutMs: number) {
    this.#raft = raft;
    this.#timeoutMs = requestTimeoutMs;
  }

  /** The latest wait that reached the request timeout; 0 if there was none lately. */
  get overdueMs(): number {
    return this.#raft.role === 'leader' ? (this.#overdue?.waitedMs ?? 0) : 0;
  }

  /**
   * @param atMs The time by the clock of request timeouts, which skips process pauses.
   * @param blockedMs How long writes have been kept out of the log.
   */
  tick(atMs: number, blockedMs: number): void {
    const { role, commitIndex, lastIndex: index } = this.#raft;
    if (role !== 'leader') {
      this.#ends.length = 0;
      this.#overdue = null;
      return;
    }
    if (this.#ends[0] !== undefined && this.#ends[0].index <= commitIndex) {
      this.#ends = this.#ends.filter((end) => end.index > commitIndex);
    }
    if (index > (this.#ends.at(-1)?.index ?? commitIndex)) this.#ends.push({ index, atMs });
    const waitedMs = Math.floor(Math.max(blockedMs, atMs - (this.#ends[0]?.atMs ?? atMs)));
    if (waitedMs >= this.#timeoutMs) this.#overdue = { waitedMs, atMs };
    else if (
      this.#overdue !== null &&
      atMs - this.#overdue.atMs >= KEPT_TIMEOUTS * this.#timeoutMs
    ) {
      this.#overdue = null;
    }
  }
}
