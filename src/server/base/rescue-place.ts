import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { type Disk, DiskError, type Io } from '../../io/index.ts';
import { asError } from '../../lib/index.ts';

/* Where a member whose files are gone saves its state: `DIR.rescued-TIME` or `DIR.spare-TIME`. */

/** `rescued` is a sole voter's state, and so the only copy. Other members also hold a `spare`. */
export type RescueKind = 'rescued' | 'spare';

/** A service may not write beside its directory. systemd gives it one that outlives the process. */
function placesOf(dataDir: string): readonly string[] {
  const [cache = ''] = process.env['CACHE_DIRECTORY']?.split(':') ?? [];
  return [dirname(dataDir), ...(cache === '' ? [] : [cache]), dataDir];
}

/**
 * Lets `write` make a file or directory in the first place that takes it, and returns its path. It
 * gets that name only when it is complete.
 * @throws Error (rejects) with the reason of each place.
 */
export async function saveSomewhere(
  { disk, clock }: Pick<Io, 'disk' | 'clock'>,
  { dataDir, kind }: { readonly dataDir: string; readonly kind: RescueKind },
  write: (path: string) => Promise<void>,
): Promise<string> {
  const time = new Date(clock.wallMs()).toISOString().replace(/[-:.]/g, '');
  const reasons = new Set<string>();
  for (const place of new Set([...placesOf(dataDir), tmpdir()])) {
    const path = join(place, `${basename(dataDir)}.${kind}-${time}`);
    try {
      await write(`${path}.part`);
      await disk.rename(`${path}.part`, path);
      await disk.syncDirectory(place);
      return path;
    } catch (error) {
      reasons.add(asError(error).message);
    }
  }
  throw new Error([...reasons].join('; '));
}

/** Whether `saveSomewhere` has given this name. */
export function isSavedState(name: string): boolean {
  return /\.(rescued|spare)-\d+T\d+Z$/.test(name);
}

/**
 * The newest state that a sole voter of this directory has saved. Null if there is none, or if
 * `logFolder` holds a log again. Creates nothing, so that the operator can move a directory here.
 */
export async function findRescued(
  disk: Disk,
  { dataDir, logFolder }: { readonly dataDir: string; readonly logFolder: string },
): Promise<string | null> {
  if (disk.identify === undefined) return null;
  if ((await namesIn(disk, logFolder)).some((name) => name.endsWith('.wal'))) return null;
  const prefix = `${basename(dataDir)}.rescued-`;
  for (const place of placesOf(dataDir)) {
    const names = await namesIn(disk, place);
    const name = names.findLast((each) => each.startsWith(prefix) && isSavedState(each));
    if (name !== undefined) return join(place, name);
  }
  return null;
}

/** The start itself reports a data directory that cannot be read. */
async function namesIn(disk: Disk, directory: string): Promise<readonly string[]> {
  try {
    return await disk.list(directory);
  } catch (error) {
    if (error instanceof DiskError) return [];
    throw error;
  }
}
