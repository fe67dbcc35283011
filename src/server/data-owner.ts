import { constants, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, readdir, stat } from 'node:fs/promises';
import { MEMBERS_FILE } from './membership/members-file.ts';

/** The entries of a data directory that an offline command may create. */
const OUR_NAMES: readonly string[] = ['LOCK', MEMBERS_FILE, 'state', 'wal'];
const ROOT = 0;

/**
 * Gives the files that root created to the owner of the data directory. Otherwise the member, which
 * runs as that owner, could not read them. Does nothing for other users.
 * @throws the system's error.
 */
export async function returnToOwner(dataDir: string): Promise<void> {
  if (process.geteuid?.() !== ROOT) return;
  const owner = await stat(dataDir);
  if (owner.uid === ROOT) return;
  const names = (await readdir(dataDir)).filter((name) => OUR_NAMES.includes(name));
  for (const name of names) await give(`${dataDir}/${name}`, owner);
}

async function give(path: string, owner: Stats): Promise<void> {
  const found = await lstat(path);
  // A link could lead to a file of root outside the directory.
  if (!found.isDirectory() && !(found.isFile() && found.nlink === 1)) return;
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const { dev, ino, uid } = await handle.stat();
    if (dev !== found.dev || ino !== found.ino) return;
    if (uid === ROOT) await handle.chown(owner.uid, owner.gid);
    if (!found.isDirectory()) return;
    const inside = pinned(handle, path);
    for (const name of await readdir(inside)) await give(`${inside}/${name}`, owner);
  } finally {
    await handle.close();
  }
}

/** On Linux, a path to the open directory that its owner cannot redirect with a link. */
function pinned({ fd }: FileHandle, path: string): string {
  return process.platform === 'linux' ? `/proc/self/fd/${fd}` : path;
}
