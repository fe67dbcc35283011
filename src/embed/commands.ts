import { backoffMs, type Io } from '../io/index.ts';
import { hex } from '../lib/index.ts';
import type { Call } from './calls.ts';
import { EMBED_LIMITS } from './limits.ts';
import { encodeRequest, type SessionRow } from './sessions.ts';
import { decodeValue } from './values.ts';

export interface CommandsParts extends Pick<Io, 'clock' | 'random'> {
  readonly member: string;
  /** If a request is not applied within this time, the leader is asked whether it has it. */
  readonly askMs: number;
  /** This member's row in the local state. */
  readonly row: () => SessionRow | null;
  /** The known leader's term; null without a leader. */
  readonly leaderTerm: () => number | null;
  /** Hands a request to the leader. False: it certainly did not get there. */
  readonly send: (request: Uint8Array, id: number) => boolean;
  /** Asks the leader whether it has that attempt. See `Commands.told`. */
  readonly ask: (id: number) => void;
}

/** The pause between two copies for an older build doubles up to this many times `askMs`. */
const PAUSES_MAX = 16;
/** Attempts have odd ids above those of relay.ts, whose replies they share. */
const FIRST_ID = 2 ** 34 + 1;

/** A request that a leader may have. */
interface Request {
  readonly seq: number;
  readonly commands: ReadonlyMap<Call, Uint8Array>;
}

/** A request, and its last attempt. */
interface Flight extends Request {
  readonly id: number;
  readonly term: number;
  readonly replaces: string | null;
  /** The leader has said that it lacks this attempt. */
  isLost: boolean;
  /** How often the request was found late in this term, and when it is next looked at. */
  looks: number;
  lookAtMs: number;
}

/**
 * Sends this member's commands, one request at a time, which keeps them in order. Commands that
 * arrive meanwhile share the next request. Answers come from the local state, so none can get lost.
 * A request is sent again only in a new term, or if the leader says that it lacks it (forwards.ts).
 * Copies on a timer would congest a slow link.
 */
export class Commands {
  readonly #parts: CommandsParts;
  readonly #session: string;
  /** Commands that were never sent, in the order of the calls. */
  readonly #queue = new Map<Call, Uint8Array>();
  #flight: Flight | null = null;
  #seq = 0;
  #lastId: number;
  /** The last term whose leader was asked anything, and the last whose leader has answered. */
  #askedTerm: number | null = null;
  #answeredTerm: number | null = null;

  constructor(parts: CommandsParts) {
    this.#parts = parts;
    this.#session = hex(parts.random.bytes(16));
    this.#lastId = FIRST_ID + 2 * Number.parseInt(this.#session.slice(0, 8), 16);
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

  /** Takes the leader's answer to a question, or its refusal. */
  told(id: number, hasIt: boolean): void {
    if (id < FIRST_ID) return;
    this.#answeredTerm = this.#askedTerm;
    const flight = this.#flight;
    if (hasIt || flight?.id !== id) return;
    flight.isLost = true;
    // A refusal may come at once, and the leader then needs a pause. An answer is late enough.
    if (flight.looks > 0) flight.lookAtMs = 0;
  }

  /** Sends the next request, or looks after the one in flight. */
  maybeSend(): void {
    const term = this.#parts.leaderTerm();
    if (term === null) return;
    if (term !== this.#askedTerm) {
      // The answer shows that this leader's build takes questions.
      this.#askedTerm = term;
      this.#parts.ask(FIRST_ID);
    }
    const replaces = this.#parts.row()?.session ?? null;
    const flight = this.#flight;
    if (flight === null) {
      // The first request may be empty. It fences the previous process, or sets the life.
      if (this.#queue.size === 0 && replaces === this.#session) return;
      this.#sendNew({ seq: ++this.#seq, commands: this.#nextCommands() }, { term, replaces });
    } else if (flight.term !== term || flight.replaces !== replaces) {
      this.#send(flight, { term, replaces }, 0);
    } else if (this.#parts.clock.nowMs() >= flight.lookAtMs) this.#lookAfter(flight);
  }

  #lookAfter(flight: Flight): void {
    if (flight.isLost) return void this.#send(flight, flight, 0);
    const takesQuestions = this.#answeredTerm === flight.term;
    flight.looks++;
    // A question is tiny, and a longer pause would delay the repeat after a new connection.
    flight.lookAtMs = this.#lookAtMs(takesQuestions ? 0 : flight.looks);
    if (takesQuestions) return this.#parts.ask(flight.id);
    // An older build answers no question, so only the growing pauses limit the copies.
    this.#parts.ask(FIRST_ID);
    this.#send(flight, flight, flight.looks);
  }

  #lookAtMs(looks: number): number {
    const { clock, askMs } = this.#parts;
    return clock.nowMs() + backoffMs(looks, { firstMs: askMs, maxMs: PAUSES_MAX * askMs });
  }

  #sendNew(flight: Request, view: Pick<Flight, 'term' | 'replaces'>): void {
    if (!this.#send(flight, view, 0)) return;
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

  #send(request: Request, view: Pick<Flight, 'term' | 'replaces'>, looks: number): boolean {
    const { member, send } = this.#parts;
    const { seq } = request;
    const { term, replaces } = view;
    const commands = [...request.commands.values()];
    this.#lastId += 2;
    const id = this.#lastId;
    const bytes = encodeRequest({ member, session: this.#session, replaces, seq, commands });
    if (!send(bytes, id)) return false;
    const attempt = { id, term, replaces, isLost: false, looks, lookAtMs: this.#lookAtMs(looks) };
    this.#flight = { seq, commands: request.commands, ...attempt };
    return true;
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
