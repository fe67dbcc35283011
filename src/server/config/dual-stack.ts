import { type Disk, writeMarker } from '../../io/index.ts';
import { DUAL_STACK_FILE } from '../base/directory-entries.ts';
import { namesIn } from '../membership/members-file.ts';
import type { ServerOptions } from '../settings/options.ts';
import type { ServerConfig } from './config.ts';

/*
 * `--dual-stack-if-new`. The image and the chart must work on IPv6, but an upgrade must not open a
 * member to a network that its firewall may not cover. Only the data directory tells the two apart.
 */

const LISTENERS = [
  'listenClientUrls',
  'listenClientHttpUrls',
  'listenMetricsUrls',
  'listenPeerUrls',
] as const;

/** The options with `[::]` for `0.0.0.0`, if the directory is empty or marked. @throws DiskError */
export async function withDualStack(
  options: ServerOptions,
  { dataDir, isEmpty }: Pick<ServerConfig, 'dataDir' | 'isEmpty'>,
  disk: Disk,
): Promise<ServerOptions> {
  if (dataDir !== null && !isEmpty && !(await isMarked(disk, dataDir))) return options;
  const widened = { ...options };
  for (const name of LISTENERS) {
    const urls = options[name];
    if (urls !== undefined) widened[name] = urls.map((url) => url.replace('//0.0.0.0:', '//[::]:'));
  }
  return widened;
}

/** Marks a directory durably. Call it before the directory holds a member. @throws DiskError */
export async function allowDualStack(disk: Disk, directory: string): Promise<void> {
  await disk.makeDirectory(directory);
  // A killed process may have left the marker unsynced.
  if (await isMarked(disk, directory)) await disk.syncDirectory(directory);
  else await writeMarker(disk, { directory, name: DUAL_STACK_FILE });
}

async function isMarked(disk: Disk, directory: string): Promise<boolean> {
  return (await namesIn(disk, directory)).includes(DUAL_STACK_FILE);
}
