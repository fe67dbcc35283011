import { type Disk, DiskError } from '../io/index.ts';
import { ConfigError } from './options.ts';
import { RESTORE_MARK } from './snapshots/restore-folder.ts';

/** etcd's folder inside its data directory. */
const ETCD_FOLDER = 'member';
/** The folder that a Quorate member creates at its first start. */
const OUR_FOLDER = 'wal';

/**
 * Refuses to start empty in a directory with etcd's data, because the operator expects to keep that
 * data.
 * @throws ConfigError; DiskError when the directory cannot be read.
 */
export async function refuseEtcdData(disk: Disk, directory: string): Promise<void> {
  const names = await namesIn(disk, directory);
  if (names.includes(RESTORE_MARK)) {
    throw new ConfigError(
      `--data-dir: '${directory}' has an unfinished restore: run 'quorate snapshot restore' again`,
    );
  }
  if (!names.includes(ETCD_FOLDER) || names.includes(OUR_FOLDER)) return;
  throw new ConfigError(
    `--data-dir: '${directory}' holds data of etcd, which must be imported from a snapshot: ` +
      "'etcdctl snapshot save FILE', then 'quorate snapshot restore FILE --data-dir ANOTHER'",
  );
}

async function namesIn(disk: Disk, directory: string): Promise<string[]> {
  try {
    return await disk.list(directory);
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return [];
    throw error;
  }
}
