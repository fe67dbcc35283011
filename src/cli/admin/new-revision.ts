import { shortRevision } from '../../server/internal.ts';
import { usageError } from '../exit.ts';

/* How `recover` and `repair` raise the revision of a new life. */

export interface RevisionFlags {
  readonly keepRevision?: boolean;
  readonly shortRevision?: boolean;
}

const RISES = 'The revision will rise above all earlier ones, and the history will be compacted.';

/** The sentences that explain each choice to the operator. */
export const REVISIONS = {
  raised: [
    RISES,
    'It gets 16 digits. Clients in Lua, such as APISIX, need --short-revision instead.',
  ],
  short: [
    RISES,
    'If another copy of these data was raised to 16 digits, its fencing tokens stay higher.',
  ],
  kept: ['The revision is kept, so the fencing tokens of lost writes may repeat.'],
} as const;

export type RevisionChange = keyof typeof REVISIONS;

export function revisionChangeOf(flags: RevisionFlags): RevisionChange {
  return flags.keepRevision ? 'kept' : flags.shortRevision ? 'short' : 'raised';
}

/** Returns a function that gives `raisesRevision` for a state. That throws CliError (usage). */
export function raiseOf(change: RevisionChange): (revision: number) => boolean | number {
  return (revision) => {
    if (change !== 'short') return change === 'raised';
    const short = shortRevision(revision, Date.now());
    if (short !== null) return short - revision;
    const said = `revision ${revision} is too high for that, or the clock is wrong`;
    throw usageError(`--short-revision: ${said}: set the clock, or leave the flag out`);
  };
}
