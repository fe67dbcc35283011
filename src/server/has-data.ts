import { realPath, systemDisk } from '../io/index.ts';
import { resolveDataDir } from './config.ts';
import { readMembership } from './membership/members-file.ts';
import { SERVER_DEFAULTS, type ServerOptions } from './options.ts';

/**
 * Whether a member with these options already has data. If so, the data defines the members, and
 * the options for the first start are ignored.
 */
export async function hasData(options: ServerOptions): Promise<boolean> {
  const directory = resolveDataDir(options, options.name ?? SERVER_DEFAULTS.name);
  if (directory === null) return false;
  return (await readMembership(systemDisk, await realPath(directory))) !== null;
}
