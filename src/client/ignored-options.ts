import type { Range } from '../api/index.ts';
import { warnOfIgnored } from '../io/index.ts';
import { CLERK_LIMITS } from './limits.ts';
import type { CallOptions, CheckedOptions, ClerkOptions } from './options.ts';
import type { ValueAs } from './text.ts';

/* Warnings for options that are accepted, but that another option switches off. */

export function warnOfIgnoredInConnect(given: ClerkOptions<ValueAs>, own: CheckedOptions): void {
  const warn = (said: string, advice: string): void => warnOfIgnored('Clerk.connect', said, advice);
  for (const name of ['strictSeq', 'refuseExpiredSession'] as const) {
    if (own[name] && own.session.name === null)
      warn(`${name} has no effect on a session without a name`, 'Give the option session');
  }
  if (given.discover === true && own.fetch !== undefined)
    warn('discover has no effect beside fetch', 'Name each address in endpoints');
  const tls = given.tls ?? {};
  for (const part of ['ca', 'cert', 'key'] as const) {
    if (tls[part] !== undefined && tls[`${part}File`] !== undefined)
      warn(`tls.${part}File has no effect beside tls.${part}`, 'Give only one of them');
  }
  if (tls.insecureSkipVerify === true && (tls.ca ?? tls.caFile) !== undefined) {
    const said = 'the authority in tls has no effect, because insecureSkipVerify trusts any member';
    warn(said, 'Remove insecureSkipVerify');
  }
}

/** Recipes give the longest time limit to all their calls, to say that they want none. */
export function warnOfIgnoredInWatch(given: CallOptions & { fromRevision?: number }): void {
  const { fromRevision, timeoutMs } = given;
  if (fromRevision === undefined || !(Number(timeoutMs) < CLERK_LIMITS.timeoutMsMax)) return;
  const said =
    'timeoutMs limits only the read of the start, so it has no effect beside fromRevision';
  warnOfIgnored('watch', said, 'To end the watch in time, give signal: AbortSignal.timeout(ms)');
}

/** A count has no entries, and no filter changes it. */
export function warnOfIgnoredInRange({ countOnly, limit, order, bounds }: Range): void {
  if (!countOnly) return;
  const warn = (names: string, advice: string): void =>
    warnOfIgnored('range', `countOnly counts all keys of the span, and ignores ${names}`, advice);
  if (bounds !== undefined)
    warn('the filters by revision', 'Give keysOnly in its place, and count the entries');
  if (limit !== null) warn('limit', 'Remove limit, or give keysOnly in place of countOnly');
  if (order !== undefined) warn('sortBy and descending', 'Remove them, or give keysOnly instead');
}
