import { decodeCallHead, isCall } from '../../api/index.ts';
import type { Clock, Timer } from '../../io/index.ts';
import { type KvStateMachine, renewedBy } from '../../kv/index.ts';
import type { ProposeDone, Replica } from '../../replica/index.ts';

/** Longest time for which a flooding user's command is held, milliseconds. */
export const HOLD_MS_MAX = 10;
/** Keep-alives start at most one entry in this time. */
export const RENEWAL_PAUSE_MS = 100;
/** A lease that was renewed more recently is not renewed by a timer, so its caller may wait. */
const RENEWED_MS_MIN = 500;
/** After a keep-alive has waited for others in vain, none waits for this long. */
const LONELY_MS = 5_000;

type Log = Pick<Replica, 'propose' | 'status' | 'logTimeMs'>;

interface HeldParts {
  readonly replica: Log;
  readonly state: { readonly machine: Pick<KvStateMachine, 'renewable'> };
  readonly clock: Pick<Clock, 'setTimer' | 'nowMs'>;
}

/**
 * The way of clients' commands into the log. An entry costs a sync and several messages on every
 * member, which is far more than one more command in it. So a leader holds two kinds of commands
 * until another one starts an entry: those of a user who floods it, and frequent keep-alives.
 * Commands keep their order.
 */
export class HeldCommands {
  /** True if the user has requests that wait above its rate. Set by the limits of users. */
  isFlooding: (user: string) => boolean = () => false;
  readonly #parts: HeldParts;
  readonly #held: { readonly command: Uint8Array; readonly done: ProposeDone }[] = [];
  /** Set while commands are held. */
  #hold: { readonly timer: Timer; readonly untilMs: number } | null = null;
  /** When the pause after the last entry with a keep-alive ends. */
  #pauseEndMs = Number.NEGATIVE_INFINITY;
  #lonelyUntilMs = Number.NEGATIVE_INFINITY;
  #heldRenewals = 0;
  #isClosed = false;

  constructor(parts: HeldParts) {
    this.#parts = parts;
  }

  /** Like `Replica.propose`. The command's header must be well-formed. */
  propose(command: Uint8Array, done: ProposeDone): void {
    const { replica, clock } = this.#parts;
    const head = isCall(command) ? decodeCallHead(command) : null;
    const lease = renewedBy(head === null ? command : command.subarray(head.commandAt));
    const isFlood = head !== null && head.caller !== null && this.isFlooding(head.caller.user);
    if ((isFlood || lease !== null) && !this.#isClosed && replica.status().role === 'leader') {
      const waitMs = lease === null || isFlood ? HOLD_MS_MAX : this.#renewalWaitMs(lease);
      if (lease !== null) this.#heldRenewals++;
      if (waitMs > 0) {
        this.#held.push({ command, done });
        return this.#holdUntil(clock.nowMs() + waitMs);
      }
    }
    this.#release();
    replica.propose(command, done);
  }

  /** Passes the held commands on, and holds no more. Safe to call twice. */
  close(): void {
    this.#isClosed = true;
    this.#release();
  }

  /** Only a lease with half of its time left waits, so the delay cannot end it. */
  #renewalWaitMs(lease: bigint): number {
    const { replica, state, clock } = this.#parts;
    const nowMs = clock.nowMs();
    if (nowMs >= this.#pauseEndMs || nowMs < this.#lonelyUntilMs) return 0;
    const life = state.machine.renewable(lease, null);
    const usedMs = life === null ? 0 : life.ttlMs - (life.deadlineMs - replica.logTimeMs());
    const isRoutine = life !== null && usedMs >= RENEWED_MS_MIN && usedMs <= life.ttlMs / 2;
    return isRoutine ? this.#pauseEndMs - nowMs : 0;
  }

  #holdUntil(untilMs: number): void {
    const { clock } = this.#parts;
    if (this.#hold !== null && this.#hold.untilMs <= untilMs) return;
    this.#hold?.timer.cancel();
    const timer = clock.setTimer(Math.max(0, untilMs - clock.nowMs()), () => {
      // It may come from a loop that renews one lease after the other.
      if (this.#heldRenewals === 1) this.#lonelyUntilMs = clock.nowMs() + LONELY_MS;
      this.#release();
    });
    this.#hold = { timer, untilMs };
  }

  #release(): void {
    const { replica, clock } = this.#parts;
    if (this.#heldRenewals > 0) this.#pauseEndMs = clock.nowMs() + RENEWAL_PAUSE_MS;
    this.#heldRenewals = 0;
    if (this.#hold === null) return;
    this.#hold.timer.cancel();
    this.#hold = null;
    for (const { command, done } of this.#held.splice(0)) replica.propose(command, done);
  }
}
