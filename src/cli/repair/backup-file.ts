import { writeFile } from 'node:fs/promises';
import { backupStatus } from '../../backup/index.ts';
import { archiveOptions, explained, openState } from '../backup/archive.ts';
import type { ReplayFlags } from '../backup/archive-flags.ts';
import type { Host } from '../host.ts';

interface Wanted {
  readonly archive: string;
  /** The life of the member's own data. It is the default, if the archive has it. */
  readonly life: string | null;
  readonly file: string;
}

/** Writes the newest state of an archive to a new private file. @throws CliError */
export async function snapshotOfBackup(
  { archive, life, file }: Wanted,
  flags: ReplayFlags,
  host: Host,
): Promise<void> {
  const options = await archiveOptions(archive, flags, host);
  const lives = await explained(host, () => backupStatus(options));
  const isOwn = life !== null && lives.some((each) => each.life === life);
  const state = await openState(archive, isOwn ? { life, ...flags } : flags, host);
  try {
    await writeFile(file, state.snapshot(), { flag: 'wx', mode: 0o600, signal: host.signal });
  } finally {
    await state.close();
  }
}
