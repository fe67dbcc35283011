import type { KnownMembers } from '../../api/index.ts';
import { type Disk, readWholeFile, replaceFile } from '../../io/index.ts';
import { utf8Bytes, utf8String } from '../../lib/index.ts';
import { FORMER_FILE } from '../base/directory-entries.ts';
import { namesIn } from '../membership/members-file.ts';
import type { CopyReport } from './copy-report.ts';

/*
 * After a repair has begun a new life, the other members join like new ones. Their settings may
 * still have the `--replace` of their first join, which would now remove a healthy member. So the
 * repaired member keeps their names in FORMER, one on each line, and reports them.
 */

/** @throws DiskError */
export async function writeFormerNames(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<void> {
  if (names.length === 0) return;
  const place = { directory, name: FORMER_FILE, temporary: `${FORMER_FILE}.new` };
  await replaceFile(disk, place, utf8Bytes(names.map((name) => `${name}\n`).join('')));
  await disk.syncDirectory(directory);
}

/** @throws DiskError */
export async function readFormerNames(disk: Disk, directory: string | null): Promise<string[]> {
  if (directory === null || !(await namesIn(disk, directory)).includes(FORMER_FILE)) return [];
  const text = utf8String(await readWholeFile(disk, `${directory}/${FORMER_FILE}`)) ?? '';
  return text.split('\n').slice(0, -1);
}

interface Joiner {
  readonly name: string;
  readonly replace: string;
  /** A repair has emptied its directory. */
  readonly isRefilled: boolean;
}

/** True if the member returns after a new life began, and `replace` names no missing member. */
export function isLeftover(
  { name, replace, isRefilled }: Joiner,
  { members }: Pick<KnownMembers, 'members'>,
  reports: readonly CopyReport[],
): boolean {
  const returns = reports.some(
    ({ formerNames, cluster }) =>
      formerNames?.includes(name) || (isRefilled && typeof cluster?.life?.previous === 'string'),
  );
  const named = members.find(
    (each) => each.name === replace || each.memberId.toString(16) === replace.toLowerCase(),
  );
  // A member that joins at the same time may not answer yet.
  const isMissing = named?.role === 'voter' && !reports.some((each) => each.name === named.name);
  return returns && !isMissing && named?.name !== name;
}
