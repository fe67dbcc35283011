import { type CommandPlace, isForgotten, KvError } from '../../api/index.ts';
import type { Core } from '../core.ts';
import { asRefusal } from '../error-traits.ts';
import { inDoubt } from '../in-doubt.ts';
import type { CallOptions } from '../options.ts';
import type { OpenedSession } from './opening.ts';

/* Checks of writes that the caller numbers. Such a write may repeat one that has run. */

/** These refuse a call before it reaches its session, so they say nothing about an earlier one. */
const SHORT_OF_SESSION = new Set<KvError['code']>([
  ...(['CLOSED', 'CANCELLED_NOT_APPLIED', 'DEADLINE_NOT_APPLIED', 'OVERLOADED'] as const),
  ...(['SESSION_FENCED', 'SESSION_EXPIRED', 'LOGIN_REQUIRED'] as const),
]);

/** The error for a call with a seq that was in use when the call began. */
export function errorOfRepeat(error: unknown, place: CommandPlace): unknown {
  // An error with a seq is the session's own answer about that seq.
  const isShort =
    error instanceof KvError && SHORT_OF_SESSION.has(error.code) && error.seq === undefined;
  if (!isShort) return error;
  const why = `an earlier write with seq ${place.seq} may have been applied`;
  if (error.code.endsWith('NOT_APPLIED')) return inDoubt(error, why, place);
  // Programs look for the other codes, such as SESSION_FENCED, to learn that they must end.
  const said = `${error.message.replace(/[,;] not applied/, '')}; ${why}`;
  return new KvError(error.code, said, { cause: error.cause, place, isOutcomeUnknown: true });
}

/**
 * The name of an expired session opens a new one, whose numbers begin at 1 again. So a clerk's
 * first numbered write asks the cluster whether its name was used before. It asks also if the
 * session has commands, because those may be unnumbered writes, which pass no check.
 */
export class ExpiredNameCheck {
  readonly #core: Pick<Core, 'ask'>;
  /** Whether a used name refuses the writes. Otherwise it causes one warning. */
  readonly isStrict: boolean;
  #last: { readonly session: OpenedSession; readonly verdict: Promise<void> } | null = null;

  constructor(core: Pick<Core, 'ask'>, isStrict: boolean) {
    this.#core = core;
    this.isStrict = isStrict;
  }

  /** Null if there is nothing to check. Only a strict check rejects. */
  of(session: OpenedSession, seq: number, options: CallOptions): Promise<void> | null {
    // A seq that this session has used does not run again, so a warning would be false.
    if (seq <= session.lastSeq && !this.isStrict) return null;
    if (this.#last?.session !== session)
      this.#last = { session, verdict: this.#ask(session, options) };
    return this.#last.verdict;
  }

  async #ask({ id, name }: OpenedSession, options: CallOptions): Promise<void> {
    // No session reaches this seq, so the answer does not depend on the writes in flight.
    const query = { type: 'resolve', sessionId: id, seq: 2 ** 52, byName: true } as const;
    const asked = this.#core.ask('checking the session', { serializable: false, query }, options);
    const answer = await asked.catch(asRefusal);
    if (!(answer instanceof KvError)) return;
    if (!isForgotten(answer)) {
      this.#last = null;
      if (this.isStrict) throw answer;
      return;
    }
    const said = `session ${JSON.stringify(name)} has expired before, so its numbered writes`;
    const advice = 'give each batch its own name, and a sessionTtlMs that outlasts its restarts';
    if (this.isStrict) throw new KvError('SESSION_LOST_UNKNOWN', `${said} may have run; ${advice}`);
    const kind = { type: 'QuorateWarning', code: 'QUORATE_SESSION_EXPIRED' };
    process.emitWarning(`${said} may run again; ${advice}, or set refuseExpiredSession`, kind);
  }
}
