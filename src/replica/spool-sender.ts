import type { Clock, Log } from '../io/index.ts';
import type { InstallSnapshot, MemberId, Message, Raft } from '../raft/index.ts';
import { type CompactionLimits, resendDelayMs, type SnapshotLimits } from './limits.ts';
import { Spool } from './spool.ts';
import type { StateMachine } from './state-machine.ts';

/*
 * A large snapshot may take longer than the log lasts. Its receiver would then need one snapshot
 * after the other. So the leader moves the entries that it cuts meanwhile into a spool.
 *
 *   ── snapshot ──┼──── spool, on disk ────┼──── live log ────┤
 *
 * The core knows nothing of the spool, and asks for a second snapshot. The receiver gets ordinary
 * AppendEntries instead, one at a time. The core sees the replies, and takes over at the live log.
 */

interface SpoolSenderOptions {
  readonly id: MemberId;
  readonly machine: Pick<StateMachine, 'durable' | 'openScratch'>;
  readonly raft: Raft;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly log: Log;
  readonly limits: CompactionLimits;
  readonly snapshotLimits: SnapshotLimits;
  readonly send: (messages: readonly Message[]) => void;
  /** The indexes of the snapshots that are being sent. */
  readonly sentIndexes: () => readonly number[];
}

/** A member that has installed a snapshot, and has not caught up yet. */
interface Receiver {
  /** It has all entries up to here. */
  index: number;
  /** When `index` last rose. */
  advancedMs: number;
  /** How long that rise took. */
  gapMs: number;
  /** Earliest time of the next message. */
  sendAtMs: number;
  /** The core's request that the spool serves; null while the core sends the entries. */
  order: InstallSnapshot | null;
}

/** Keeps and sends the entries between a snapshot and the live log. */
export class SpoolSender {
  readonly #options: SpoolSenderOptions;
  readonly #receivers = new Map<MemberId, Receiver>();
  #spool: Spool | null = null;
  /** Entries up to here were discarded, so a new spool cannot help an older snapshot. */
  #lostIndex = 0;
  /** Resolves when all former spools are closed. */
  closed: Promise<unknown> = Promise.resolve();

  constructor(options: SpoolSenderOptions) {
    this.#options = options;
  }

  /** A member has installed the snapshot at `index`. */
  delivered(to: MemberId, index: number): void {
    const advancedMs = this.#options.clock.nowMs();
    this.#receivers.set(to, { index, advancedMs, gapMs: 0, sendAtMs: 0, order: null });
  }

  /** Call before the log is cut up to `index`. */
  keep(index: number): void {
    const { raft, machine, limits, snapshotLimits, log } = this.#options;
    const neededIndex = this.#neededIndex();
    if (neededIndex === null || neededIndex >= index || machine.openScratch === undefined) return;
    if (this.#spool === null) {
      log.info('snapshot: keeping later entries on disk for its receiver', { index: neededIndex });
      this.#spool = new Spool(machine.openScratch(), (error) => this.giveUp(error.message));
    }
    const spool = this.#spool;
    if (spool.unwrittenBytes > limits.bytesMax) return this.giveUp('the disk is too slow', index);
    for (let after = Math.max(neededIndex, raft.firstIndex - 1); after < index; ) {
      const run = raft.entriesAfter({ after, to: index });
      spool.add(run);
      after += run.entries.length;
    }
    const { spoolBytesMax } = snapshotLimits;
    if (spool.bytes > spoolBytesMax) this.giveUp(`they exceed ${spoolBytesMax} bytes`, index);
  }

  /** Takes the core's request for a snapshot. False if the member really needs one. */
  serve(order: InstallSnapshot): boolean {
    const receiver = this.#receivers.get(order.to);
    if (receiver === undefined || this.#spool === null) {
      this.#receivers.delete(order.to);
      return false;
    }
    receiver.order = order;
    return true;
  }

  /** End of a turn. */
  run(): void {
    if (this.#receivers.size === 0 && this.#spool === null) return;
    for (const [to, receiver] of this.#receivers) {
      if (this.#advance(to, receiver)) continue;
      this.#receivers.delete(to);
      const { order, index } = receiver;
      if (order !== null) this.#options.raft.reportSnapshot(to, index >= order.snapshot.index);
    }
    if (this.#neededIndex() === null) this.#closeSpool();
  }

  /** Frees the spool. Its receivers will get another snapshot. */
  giveUp(reason: string, lostIndex = this.#options.raft.firstIndex - 1): void {
    const { log } = this.#options;
    if (this.#spool !== null) {
      log.warn('snapshot: later entries were not kept, so another snapshot follows', { reason });
    }
    this.#lostIndex = lostIndex;
    this.#closeSpool();
  }

  /** The leadership or the replica ends. */
  stop(): void {
    this.#receivers.clear();
    this.#closeSpool();
  }

  /** False once the receiver has caught up, or the spool cannot help it. */
  #advance(to: MemberId, receiver: Receiver): boolean {
    const { id: from, raft, machine, clock, send, snapshotLimits } = this.#options;
    const { resendsMax } = snapshotLimits;
    const progress = raft.progressOf(to);
    if (progress === null) return false;
    const nowMs = clock.nowMs();
    if (progress.matchIndex > receiver.index) {
      receiver.gapMs = nowMs - receiver.advancedMs;
      Object.assign(receiver, { index: progress.matchIndex, advancedMs: nowMs, sendAtMs: 0 });
    }
    const { index, advancedMs, gapMs, sendAtMs, order } = receiver;
    const resendMs = resendDelayMs(snapshotLimits, gapMs);
    if (index >= machine.durable.index || nowMs - advancedMs > resendsMax * resendMs) return false;
    if (order === null || nowMs < sendAtMs) return true;
    if (index + 1 >= raft.firstIndex) {
      receiver.order = null;
      raft.reportSnapshot(to, true);
      return true;
    }
    receiver.sendAtMs = nowMs + resendMs;
    const isKept = this.#spool?.read(index, (run) => {
      const leaderCommit = index + run.entries.length;
      send([{ type: 'appendEntries', from, to, term: order.term, leaderCommit, ...run }]);
    });
    return isKept === true;
  }

  /** Receivers need the entries after this index; null if there is none. */
  #neededIndex(): number | null {
    const installed = Array.from(this.#receivers.values(), ({ index }) => index);
    const all = [...this.#options.sentIndexes(), ...installed];
    const served = all.filter((index) => index >= this.#lostIndex);
    return served.length === 0 ? null : Math.min(...served);
  }

  #closeSpool(): void {
    if (this.#spool === null) return;
    const closing = this.#spool.close().catch((error: unknown) => {
      this.#options.log.warn('snapshot: the file of later entries was not closed', { error });
    });
    this.closed = this.closed.then(() => closing);
    this.#spool = null;
  }
}
