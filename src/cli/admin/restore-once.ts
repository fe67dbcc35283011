import { createHash } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { systemDisk } from '../../io/index.ts';
import { SETTINGS, type SettingValues } from '../../server/settings/index.ts';
import { CliError, EXIT, reasonOf } from '../exit.ts';

/** Both kinds of snapshot end with the hash of their contents. */
const TAIL_BYTES = 64;

/**
 * `snapshot restore --once MARK` runs before every start of a member. A member that later loses its
 * disk must join, because a second restore would set it back. So the mark lies on another disk.
 * It names the snapshot, unless release 0.3.0 wrote it. `MARK.begun` exists during the restore.
 */
export class RestoreMark {
  readonly #path: string;
  readonly #begun: string;

  constructor(path: string) {
    this.#path = path;
    this.#begun = `${path}.begun`;
  }

  /**
   * Returns why this start needs no restore. After null, call `finish` or `abandon`.
   * @throws CliError if the member would start with other data than those of the snapshot.
   */
  async begin(file: string, settings: SettingValues): Promise<string | null> {
    const { name = SETTINGS.name.default, 'data-dir': directory = `${name}.quorate` } = settings;
    const snapshot = await checked(() => identityOf(file));
    const refusal = (reason: string, remove: string): CliError =>
      new CliError(
        EXIT.failed,
        `nothing was restored, because ${reason}. To restore, remove ${remove} of all members ` +
          '(in Kubernetes, their volume claims). To keep the data, start without the restore',
      );
    if (existsSync(this.#path)) {
      const marked = await checked(() => readFile(this.#path, 'utf8'));
      if (marked === snapshot || marked === '' || snapshot === '') return `${this.#path} exists`;
      throw refusal(`${this.#path} is from another snapshot`, 'that file and the data');
    }
    if (settings['initial-cluster']?.every((member) => member.name !== name) === true) {
      return `--initial-cluster does not list '${name}'`;
    }
    const { RESTORE_MARK } = await import('../../server/internal.ts');
    const has = (entry: string): boolean => existsSync(`${directory}/${entry}`);
    if (!has('wal') || has(RESTORE_MARK)) {
      await this.#durably(() => writeFile(this.#begun, snapshot, { flush: true }));
      return null;
    }
    if (!existsSync(this.#begun)) throw refusal(`${directory} holds other data`, 'the data');
    // An earlier run has ended just before its mark.
    await this.finish();
    return await this.begin(file, settings);
  }

  finish(): Promise<void> {
    return this.#durably(() => rename(this.#begun, this.#path));
  }

  abandon(): Promise<void> {
    return this.#durably(() => rm(this.#begun, { force: true }));
  }

  #durably(change: () => Promise<void>): Promise<void> {
    return checked(() => change().then(() => systemDisk.syncDirectory(dirname(this.#path))));
  }
}

/** Empty if the snapshot is gone, or is no regular file. */
async function identityOf(file: string): Promise<string> {
  const found = existsSync(file) ? await stat(file) : null;
  if (!found?.isFile()) return '';
  const tail = createReadStream(file, { start: Math.max(0, found.size - TAIL_BYTES) });
  return `${found.size} ${createHash('sha256')
    .update(await buffer(tail))
    .digest('hex')}\n`;
}

async function checked<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    const said = `--once: ${reasonOf(cause)}: name a file that can be read and written`;
    throw new CliError(EXIT.failed, said, { cause });
  }
}
