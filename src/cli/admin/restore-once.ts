import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { systemDisk } from '../../io/index.ts';
import { SETTINGS, type SettingValues } from '../../server/settings/index.ts';
import { CliError, EXIT, reasonOf } from '../exit.ts';

/*
 * `snapshot restore --once MARK` runs before every start of a member. A member that later loses its
 * disk must join, because a second restore would set it back. So the mark lies on another disk.
 */

/** Why this start needs no restore; null if it needs one. @throws CliError */
export async function reasonToSkip(mark: string, settings: SettingValues): Promise<string | null> {
  const { name = SETTINGS.name.default, 'data-dir': directory = `${name}.quorate` } = settings;
  if (existsSync(mark)) return `${mark} exists`;
  if (settings['initial-cluster']?.every((member) => member.name !== name) === true) {
    return `--initial-cluster does not list '${name}'`;
  }
  const { RESTORE_MARK } = await import('../../server/internal.ts');
  const has = (entry: string): boolean => existsSync(`${directory}/${entry}`);
  if (!has('wal') || has(RESTORE_MARK)) return null;
  // An earlier run may have ended just before its mark.
  await writeMark(mark);
  return `${directory} holds data`;
}

/** @throws CliError */
export async function writeMark(mark: string): Promise<void> {
  try {
    await writeFile(mark, '', { flush: true });
    await systemDisk.syncDirectory(dirname(mark));
  } catch (cause) {
    const said = `--once: ${reasonOf(cause)}: name a file that can be written`;
    throw new CliError(EXIT.failed, said, { cause });
  }
}
