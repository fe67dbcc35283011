import { resetState } from '../../store/index.ts';
import type { MemberOptions } from '../member/member-options.ts';
import { keepMembership } from '../membership/members-file.ts';
import type { Membership } from '../membership/membership.ts';

/**
 * Empties the directory of a closed member, and notes the cluster that it belongs to. A crash
 * leaves a log that rebuilds the state, or an empty directory.
 */
export async function discardLife(
  { config: { dataDir }, io: { disk }, engines }: Pick<MemberOptions, 'config' | 'io' | 'engines'>,
  membership: Membership | null,
): Promise<void> {
  if (dataDir === null) return;
  const lock = await disk.lock(dataDir);
  try {
    await resetState({ disk, engines, directory: `${dataDir}/state` });
    const log = `${dataDir}/wal`;
    for (const name of await disk.list(log)) await disk.remove(`${log}/${name}`);
    await disk.syncDirectory(log);
    if (membership !== null) await keepMembership(disk, dataDir, membership);
  } finally {
    await lock.release();
  }
}
