import { rm } from 'node:fs/promises';
import type { KnownMembers } from '../../api/index.ts';
import { type Io, systemDisk } from '../../io/index.ts';
import { lmdbEngines } from '../../store/index.ts';
import {
  DUAL_STACK_FILE,
  entryOf,
  RESTORE_MARK,
  TIMELINE_FILE,
  TIMES_FILE,
} from '../base/directory-entries.ts';
import { advertisedUrls } from '../membership/join.ts';
import { namesIn } from '../membership/members-file.ts';
import { UNDECIDED } from '../membership/membership.ts';
import { membershipIn } from '../membership/place.ts';
import { discardLife } from '../recovery/discard.ts';
import { openOwnSurvivor } from '../recovery/recover.ts';
import type { ServerOptions } from '../settings/options.ts';
import { dialableUrls } from '../settings/own-address.ts';
import { restoreWithLife } from '../snapshots/restore.ts';

/* The steps that change a directory. Each may be interrupted, and is then repeated as a whole. */

/** Chooses how a new life raises the revision: see `OpenedSurvivor.recover`. */
export type Raise = (revision: number) => boolean | number;

type Directory = Pick<Io, 'disk' | 'log'> & { readonly dataDir: string };

/** Empties the directory. It names the cluster, so that the next start bootstraps no other. */
export async function empty({ disk, dataDir }: Directory, known: KnownMembers): Promise<void> {
  const place = { config: { dataDir }, io: { disk }, engines: lmdbEngines() };
  await discardLife(place, membershipIn(known, UNDECIDED));
  for (const name of [TIMES_FILE, TIMELINE_FILE, RESTORE_MARK]) {
    await rm(`${dataDir}/${name}`, { recursive: true, force: true });
  }
  await disk.syncDirectory(dataDir);
}

/** Makes the member a cluster of one. */
export async function recover(directory: Directory, raise: Raise): Promise<void> {
  const opened = await openOwnSurvivor(directory);
  try {
    await opened.recover({ raisesRevision: raise(opened.survivor.revision) });
  } finally {
    await opened.close();
  }
}

interface Restoring {
  readonly file: string;
  readonly name: string;
  readonly options: ServerOptions;
  readonly raise: Raise;
  readonly signal: AbortSignal;
  /** Releases the directory's lock, whose file the restore replaces. */
  readonly unlock: () => Promise<void>;
}

/** Replaces the directory's data by a cluster of one with the state in the file. */
export async function restore({ disk, log, dataDir }: Directory, how: Restoring): Promise<void> {
  const { file, name, options, raise, signal } = how;
  const { initialClusterToken } = options;
  const member = {
    name,
    dataDir,
    initialAdvertisePeerUrls: await dialableUrls(advertisedUrls(options)),
    ...(initialClusterToken !== undefined && { initialClusterToken }),
  };
  // No member starts beside this mark, and a restore takes the old data for its own remains.
  const mark = (): Promise<void> => disk.makeDirectory(`${dataDir}/${RESTORE_MARK}`);
  const before = await namesIn(disk, dataDir);
  // A member that listened only on IPv4 must not open IPv6 because of a repair.
  const staysIpv4 = before.includes('wal') && !before.includes(DUAL_STACK_FILE);
  await mark();
  await how.unlock();
  for (const entry of await namesIn(disk, dataDir)) {
    const { isRestored = true, onRestore } = entryOf(entry) ?? {};
    if (!isRestored && onRestore === 'refuse') await rm(`${dataDir}/${entry}`);
  }
  try {
    // A recovery records the members, so settings that list all founders stay valid.
    await restoreWithLife({ file, member, signal }, async (_life, built) => {
      if (staysIpv4) await rm(`${built}/${DUAL_STACK_FILE}`);
      await recover({ disk: systemDisk, log, dataDir: built }, raise);
    });
  } catch (error) {
    // A sole member must not start empty now.
    await mark();
    throw error;
  }
}
