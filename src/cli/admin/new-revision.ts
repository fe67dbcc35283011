import { Option } from 'commander';
import type { RevisionBump } from '../../server/internal.ts';
import { usageError } from '../exit.ts';

/* How `repair` raises the revision of a new life. */

export interface RevisionFlags {
  readonly keepRevision?: boolean;
  readonly shortRevision?: boolean;
  readonly longRevision?: boolean;
}

export function revisionOptions(): Option[] {
  return [
    new Option('--keep-revision', 'keep the revision; fencing tokens may then repeat'),
    new Option('--short-revision', 'raise it to 14 digits, whatever other copies have').conflicts([
      'keepRevision',
    ]),
    new Option('--long-revision', 'raise it to 16 digits, if the cluster once had those').conflicts(
      ['keepRevision', 'shortRevision'],
    ),
  ];
}

const RISES = 'The revision will rise above all earlier ones, and old watches will end.';

/** The sentences that explain each choice to the operator. */
export const REVISIONS = {
  long: [RISES, 'It gets 16 digits, which clients in Lua, such as APISIX, cannot name.'],
  short: [RISES, 'It gets at most 14 digits. If the cluster once had 16, add --long-revision.'],
  kept: ['The revision is kept, so the fencing tokens of lost writes may repeat.'],
} as const;

export type RevisionChange = keyof typeof REVISIONS;

interface Copies {
  /** The revision of the data that continue. */
  readonly kept: number;
  /** The highest revision of all copies that were found. */
  readonly highest: number;
  /** The short revision for this moment; null if the clock is wrong. */
  readonly short: number | null;
  /** The new life keeps a feature level whose leader knows only long revisions. */
  readonly isHeld: boolean;
}

/** @throws CliError (usage) */
export function revisionChangeOf(
  flags: RevisionFlags,
  { kept, highest, short, isHeld }: Copies,
): { readonly change: RevisionChange; readonly bump: RevisionBump } {
  if (flags.keepRevision) return { change: 'kept', bump: 0 };
  if (short !== null && !flags.longRevision && short > (flags.shortRevision ? kept : highest)) {
    return { change: 'short', bump: isHeld ? short - kept : 'short' };
  }
  if (!flags.shortRevision) return { change: 'long', bump: 'auto' };
  const said = `revision ${kept} is too high for that, or the clock is wrong`;
  throw usageError(`--short-revision: ${said}: set the clock, or leave the flag out`);
}
