import { type CommandPlace, decodeAnswer, ERRORS, forgotten, KvError } from '../../api/index.ts';
import { sharedTimeLimit } from '../../lib/index.ts';
import { expected } from '../arguments.ts';
import type { Core } from '../core.ts';
import { placeIn } from '../for-caller.ts';
import { refuseOf, screenOf } from '../option-names.ts';
import { CALL_NAMES, type CallOptions } from '../options.ts';
import { integer } from '../request.ts';
import { expectType, type Resolution, resolutionOf } from '../result.ts';

/** The error of a write, or its JSON after `JSON.parse`. */
export type WriteError = Pick<KvError, 'code' | 'message' | 'seq' | 'sessionId' | 'incarnation'>;

/** See `clerk.resolve`. */
export async function resolve(
  core: Core,
  write: number | WriteError,
  options: CallOptions & { readonly sessionId?: number },
): Promise<Resolution> {
  if (typeof write === 'object' && write !== null) return await resolveError(core, write, options);
  screenOf('resolve', options, { ...CALL_NAMES, sessionId: true });
  const seq = integer(write, 'seq', 1);
  const sessionId = options.sessionId ?? core.session?.id;
  if (sessionId === undefined) {
    throw new KvError('INVALID_ARGUMENT', 'resolve: no session is open: name one by sessionId');
  }
  const place = { sessionId: integer(sessionId, 'sessionId', 1), seq };
  const byName = options.sessionId === undefined && core.session?.name !== null;
  return await lookUp(core, byName ? { ...place, byName } : place, options);
}

/** A seq that leaves a gap may repeat a write of an expired session, which may have run. */
export async function gapError(
  core: Core,
  { seq, error }: { readonly seq: number; readonly error: KvError },
  options: CallOptions,
): Promise<KvError> {
  try {
    await resolve(core, seq, options);
    return error;
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    const said = `${error.message}; ${cause.message}`;
    return new KvError(IN_DOUBT[cause.code] ?? 'CONNECTION_LOST', said, { cause });
  }
}

/** If the lookup fails, its error is still about the write, so it can be resolved in turn. */
async function resolveError(
  core: Core,
  given: WriteError,
  options: CallOptions,
): Promise<Resolution> {
  refuseOf('resolve', options, CALL_NAMES);
  if (!Object.hasOwn(ERRORS, given.code)) throw expected('resolve', 'a seq or a KvError', given);
  const place = placeIn(given);
  for (const [name, value] of Object.entries(place ?? {})) integer(value, name, 1);
  const error =
    given instanceof KvError ? given : new KvError(given.code, given.message, { place });
  if (error.outcome === 'notApplied') return { state: 'refused', error };
  if (place === null) throw error;
  try {
    return await lookUp(core, place, options);
  } catch (cause) {
    if (!(cause instanceof KvError) || cause.code === 'INVALID_ARGUMENT') throw cause;
    if (error.outcome === 'applied') return { state: 'acknowledged' };
    // Only the lookup was not applied, but a reader would take that for the write's outcome.
    const said = `${cause.message.replace(', not applied', '')}; the write stays in doubt`;
    throw new KvError(IN_DOUBT[cause.code] ?? 'CONNECTION_LOST', said, { cause, place });
  }
}

/** The code with an unknown outcome that is closest to that of a failed lookup. */
const IN_DOUBT: Partial<Record<KvError['code'], KvError['code']>> = {
  DEADLINE_NOT_APPLIED: 'DEADLINE_UNKNOWN',
  CANCELLED_NOT_APPLIED: 'CANCELLED_UNKNOWN',
  CLOSED: 'CANCELLED_UNKNOWN',
  SESSION_EXPIRED: 'SESSION_LOST_UNKNOWN',
  SESSION_UNKNOWN: 'SESSION_LOST_UNKNOWN',
  SESSION_LOST_UNKNOWN: 'SESSION_LOST_UNKNOWN',
};

const EMPTY_SESSION =
  'resolve: this session has no commands; if its name has expired before, earlier ones may have ' +
  'run: resolve the error, or give its sessionId';

async function lookUp(
  core: Core,
  place: CommandPlace & { readonly byName?: true },
  options: CallOptions,
): Promise<Resolution> {
  const { session } = core;
  const { sessionId, seq, incarnation } = place;
  const isOwn =
    session !== null &&
    sessionId === session.id &&
    (incarnation ?? session.incarnation) === session.incarnation;
  const wasApplied = isOwn && core.hasApplied(seq);
  const rest = sharedTimeLimit(
    { ...options, timeoutMs: options.timeoutMs ?? core.requestTimeoutMs },
    core.clock,
  );
  const ending = isOwn ? await core.ending(seq, options) : null;
  if (ending !== null) return ending;
  try {
    const query = { type: 'resolve', ...place } as const;
    const answer = await core.ask('resolve', { serializable: false, query }, rest());
    const found = expectType(answer, 'resolve', { what: 'resolve', repeatedSeq: null });
    const { state, answer: kept } = found;
    if (state === 'notExecuted') {
      // The store may have no trace of an expired name. An error would stop every first run too.
      if (place.byName && !found.isVerified && core.answeredSeq === 0)
        process.emitWarning(EMPTY_SESSION, {
          type: 'QuorateWarning',
          code: 'QUORATE_EMPTY_SESSION',
        });
      return { state };
    }
    const needsHistory = state === 'acknowledged' || (incarnation !== undefined && !isOwn);
    if (needsHistory && !found.isVerified) throw forgotten(seq);
    if (state === 'acknowledged') return { state };
    if (kept !== null) return resolutionOf(decodeAnswer(kept));
    throw new KvError('BAD_PEER', 'resolve: the command ran, but its answer is missing');
  } catch (error) {
    const isForgotten = error instanceof KvError && error.code === 'SESSION_LOST_UNKNOWN';
    if (isForgotten && wasApplied) return { state: 'acknowledged' };
    throw error;
  }
}
