import { REPAIR_HERE } from '../../advice/index.ts';
import type { Disk, Io } from '../../io/index.ts';
import type { WalRecovery } from '../../wal/index.ts';
import { FileWatch } from '../base/file-watch.ts';
import {
  isOlderThan,
  type SavedState,
  saveSomewhere,
  unfinishedText,
} from '../base/rescue-place.ts';
import type { Shutdown } from '../base/shutdown.ts';
import { MemberRemovedError } from '../membership/removed.ts';
import { ConfigError } from '../settings/options.ts';
import type { Member } from './member.ts';

const MAJORITY_LOST = `if a majority has lost its files, ${REPAIR_HERE}`;
/** A repair also tries the file that the member was writing. */
const RESTORE = REPAIR_HERE;

interface RescueParts {
  readonly io: Io;
  readonly dataDir: string;
  readonly member: Member;
}

/** Ends the member if its files are gone. It first saves its state as a snapshot. */
export function watchFiles(parts: RescueParts, shutdown: Shutdown): Promise<FileWatch> {
  const { files } = parts.member.administration;
  const onLoss = (loss: Error): void => {
    shutdown.failure ??= loss;
  };
  const onFailure = (loss: Error): void => {
    // The loss explains an earlier failure, and says where the state is.
    if (!(shutdown.failure instanceof MemberRemovedError)) shutdown.failure = loss;
    shutdown.fail(loss);
  };
  return FileWatch.open({ ...parts.io, files, onLoss, rescue: () => rescue(parts), onFailure });
}

/** A supervisor restarts a sole voter that has lost its files. It must not serve an empty store. */
export function lostFilesError(saved: SavedState, dataDir: string): ConfigError {
  return refusal(saved, dataDir, 'has no log');
}

/** For one of several voters that starts without the files which it has lost. */
export function lostFilesWarning(saved: SavedState): string {
  if (!saved.isComplete) return unfinishedText(saved, RESTORE);
  return (
    `this member has saved its state in '${saved.path}', so it founds no new cluster: ` +
    `${MAJORITY_LOST}. To begin anew, move the file away`
  );
}

/** A value for `MemberOptions.checkLog`, which refuses a copy that is older than `saved`. */
export function refusingOlder(saved: SavedState | null, dataDir: string | null) {
  return (recovery: WalRecovery, index: number, term = 0): void => {
    const state = { index, term };
    if (saved === null || dataDir === null || !isOlderThan(saved, recovery, state)) return;
    throw refusal(saved, dataDir, 'holds an older copy');
  };
}

function refusal(saved: SavedState, dataDir: string, finding: string): ConfigError {
  if (!saved.isComplete) {
    return new ConfigError(
      `--data-dir: '${dataDir}' ${finding}, and ${unfinishedText(saved, RESTORE)}`,
    );
  }
  return new ConfigError(
    `--data-dir: '${dataDir}' ${finding}, and its member has saved its state in ` +
      `'${saved.path}': ${adviceOf(saved.kind)}. To give that data up, or if the cluster ` +
      'was restored or recovered since, move the file away',
  );
}

/** Every member saves, because the same clean-up job may run on all machines. */
async function rescue({ io, dataDir, member }: RescueParts): Promise<string> {
  member.administration.halt();
  const isSole = member.members.members.every(
    ({ memberId, role }) => role !== 'voter' || memberId === member.requests.memberId,
  );
  const kind = isSole ? 'rescued' : 'spare';
  const index = member.status().appliedIndex;
  const path = await saveSomewhere(io, { dataDir, kind, index }, (to) => save(member, io.disk, to));
  return `Its state is saved in '${path}': ${adviceOf(kind)}`;
}

function adviceOf(kind: SavedState['kind']): string {
  if (kind === 'rescued') {
    return `if the directory was only moved or hidden, bring it back; otherwise ${REPAIR_HERE}`;
  }
  return (
    'start the member with an empty directory, and delete that file only when the member is ' +
    `ready again; ${MAJORITY_LOST}`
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
