import type { Disk, Io } from '../../io/index.ts';
import { FileWatch } from '../base/file-watch.ts';
import { findRescued, saveSomewhere } from '../base/rescue-place.ts';
import { ConfigError } from '../settings/options.ts';
import type { Member } from './member.ts';

interface RescueParts {
  readonly io: Io;
  readonly dataDir: string;
  readonly member: Member;
}

/** Ends the member if its files are gone. It first saves its state as a snapshot. */
export function watchFiles(
  parts: RescueParts,
  onFailure: (error: Error) => void,
): Promise<FileWatch> {
  const { files } = parts.member.administration;
  return FileWatch.open({ ...parts.io, files, rescue: () => rescue(parts), onFailure });
}

/** A supervisor restarts the member, which must not serve an empty store. @throws ConfigError */
export async function refuseAfterRescue(disk: Disk, dataDir: string): Promise<void> {
  const path = await findRescued(disk, { dataDir, logFolder: `${dataDir}/wal` });
  if (path === null) return;
  throw new ConfigError(
    `--data-dir: '${dataDir}' has no log, and its member has saved its state in '${path}': ` +
      `${restoring(path, dataDir)}. To start without that data, move the file away`,
  );
}

/** Every member saves, because the same clean-up job may run on all machines. */
async function rescue({ io, dataDir, member }: RescueParts): Promise<string> {
  member.administration.halt();
  const isSole = member.members.members.every(
    ({ memberId, role }) => role !== 'voter' || memberId === member.requests.memberId,
  );
  const kind = isSole ? 'rescued' : 'spare';
  const path = await saveSomewhere(io, { dataDir, kind }, (to) => save(member, io.disk, to));
  const next = isSole
    ? restoring(path, dataDir)
    : 'if the other members run, start this one with an empty directory, and delete that file';
  return `Its state is saved in '${path}': ${next}`;
}

function restoring(path: string, dataDir: string): string {
  return (
    'if the directory was only moved or hidden, bring it back; otherwise run ' +
    `'quorate snapshot restore ${path} --data-dir ${dataDir}' with this member's settings`
  );
}

async function save(member: Member, disk: Disk, path: string): Promise<void> {
  const file = await disk.open(path, { create: true });
  try {
    const { reader } = await member.openSnapshot({ local: true });
    try {
      for (let offset = 0, chunk = reader.next(); chunk !== null; chunk = reader.next()) {
        await file.write(offset, [chunk]);
        offset += chunk.length;
      }
    } finally {
      reader.close();
    }
    await file.sync();
  } catch (error) {
    await disk.remove(path);
    throw error;
  } finally {
    await file.close();
  }
}
