import { dirname, join } from 'node:path';
import { type Disk, DiskError } from '../io/index.ts';
import { readWalOwner, type WalIdentity } from '../wal/index.ts';

/** Suffix of the default data directories: `NAME.quorate`. */
export const DEFAULT_ENDING = '.quorate';
/** Directories to examine. The warning is best effort. */
const LOOKS_MAX = 32;

/**
 * The default data directory contains the member's name, so a renamed member gets an empty one.
 * @returns the sibling directory that holds this member's data; null if there is none.
 */
export async function directoryOfFormerName(
  disk: Disk,
  directory: string,
  { clusterId, memberId }: WalIdentity,
): Promise<string | null> {
  const parent = dirname(directory);
  try {
    const names = (await disk.list(parent)).filter((name) => name.endsWith(DEFAULT_ENDING));
    for (const name of names.slice(0, LOOKS_MAX)) {
      const { identity } = (await readWalOwner(disk, join(parent, name))) ?? {};
      if (identity?.clusterId === clusterId && identity.memberId === memberId) return name;
    }
    return null;
  } catch (error) {
    // An unreadable directory gives no hint.
    if (error instanceof DiskError) return null;
    throw error;
  }
}
