import type { Io } from '../io/index.ts';
import { hex } from '../lib/index.ts';
import type { Call } from './calls.ts';
import { EMBED_LIMITS } from './limits.ts';
import { encodeRequest, type SessionRow } from './sessions.ts';
import { decodeValue } from './values.ts';

export interface CommandsParts extends Pick<Io, 'clock' | 'random'> {
  readonly member: string;
  /** A request that is not applied within this time is sent again. */
  readonly resendMs: number;
  /** This member's row in the local state. */
  readonly row: () => SessionRow | null;
  /** The known leader's term; null without a leader. */
  readonly leaderTerm: () => number | null;
  /** Hands a request to the leader. False: it certainly did not get there. */
  readonly send: (request: Uint8Array) => boolean;
}

/** A request that a leader may have, and its last attempt. */
interface Flight {
  readonly seq: number;
  readonly commands: ReadonlyMap<Call, Uint8Array>;
  readonly term: number;
  readonly replaces: string | null;
  readonly sentMs: number;
}

/**
 * Sends this member's commands, one request at a time, which keeps them in order. Commands that
 * arrive meanwhile share the next request. Answers come from the local state, so none can get lost.
 */
export class Commands {
  readonly #parts: CommandsParts;
  readonly #session: string;
  /** Commands that were never sent, in the order of the calls. */
  readonly #queue = new Map<Call, Uint8Array>();
  #flight: Flight | null = null;
  #seq = 0;

  constructor(parts: CommandsParts) {
    this.#parts = parts;
    this.#session = hex(parts.random.bytes(16));
  }

  add(call: Call, command: Uint8Array): void {
    this.#queue.set(call, command);
    call.onEnd = () => this.#queue.delete(call);
  }

  /** Answers the request in flight if the local state has applied it. */
  maybeAnswer(): void {
    const row = this.#parts.row();
    if (row?.session !== this.#session || row.seq !== this.#flight?.seq) return;
    const calls = [...this.#flight.commands.keys()];
    this.#flight = null;
    for (const [i, answer] of row.answers.entries()) calls[i]?.end(() => decodeValue(answer));
  }

  /** Sends the next request, or repeats the one in flight if it may be lost. */
  maybeSend(): void {
    const term = this.#parts.leaderTerm();
    if (term === null) return;
    const replaces = this.#parts.row()?.session ?? null;
    const attempt = { term, replaces, sentMs: this.#parts.clock.nowMs() };
    const flight = this.#flight;
    if (flight !== null) {
      const isLate = attempt.sentMs - flight.sentMs >= this.#parts.resendMs;
      const isOutdated = flight.term !== term || flight.replaces !== replaces;
      if (isLate || isOutdated) this.#send({ ...flight, ...attempt });
    } else if (this.#queue.size > 0 || replaces !== this.#session) {
      // The first request may be empty. It fences the previous process, or sets the life.
      this.#sendNew({ ...attempt, seq: ++this.#seq, commands: this.#nextCommands() });
    }
  }

  #sendNew(flight: Flight): void {
    if (!this.#send(flight)) return;
    let pending = flight.commands.size;
    for (const call of flight.commands.keys()) {
      this.#queue.delete(call);
      call.isSent = true;
      // A request is not repeated after all its callers have given up.
      call.onEnd = () => {
        if (--pending === 0) this.#flight = null;
      };
    }
  }

  #send(flight: Flight): boolean {
    const { member, send } = this.#parts;
    const { seq, replaces } = flight;
    const commands = [...flight.commands.values()];
    const isSent = send(encodeRequest({ member, session: this.#session, replaces, seq, commands }));
    if (isSent) this.#flight = flight;
    return isSent;
  }

  #nextCommands(): Map<Call, Uint8Array> {
    const { requestCommandsMax, requestBytesMax } = EMBED_LIMITS;
    const next = new Map<Call, Uint8Array>();
    let bytes = 0;
    for (const [call, command] of this.#queue) {
      bytes += command.length;
      if (next.size === requestCommandsMax || (next.size > 0 && bytes > requestBytesMax)) break;
      next.set(call, command);
    }
    return next;
  }
}
