import { promisify } from 'node:util';
import { silentLog } from '../io/index.ts';
import { deferred } from '../lib/index.ts';
import { votersOf } from '../raft/index.ts';
import { type Replica, stateFile } from '../replica/index.ts';
import { FileWatch, saveSomewhere } from '../server/shared.ts';
import { openWal, replaceWal } from '../wal/index.ts';
import { type Directory, logPlaceOf, replacingAdvice } from './directory.ts';
import { withoutAdvice } from './guarded-machine.ts';
import type { Config } from './options.ts';
import { encodeOwner } from './owner.ts';
import { firstConfOf } from './place.ts';

interface RescueParts {
  readonly config: Config;
  readonly directory: Directory;
  readonly replica: Replica;
  readonly onLoss: () => void;
}

/** Ends the member if its files are gone. It first saves a new data directory. */
export function watchFiles(
  parts: RescueParts,
  onFailure: (error: Error) => void,
): Promise<FileWatch> {
  const { config, directory, onLoss } = parts;
  const { dataDir, io, log } = config;
  const saved = ['owner', 'machine'].map((name) => ({
    path: `${dataDir}/${name}/state`,
    isOpen: false,
  }));
  const files = () => [...(directory.wal.files?.() ?? []), ...saved];
  return FileWatch.open({ ...io, log, files, onLoss, rescue: () => rescue(parts), onFailure });
}

async function rescue(parts: RescueParts): Promise<string> {
  const { config, directory, replica } = parts;
  replica.halt();
  const isSole = votersOf(replica.confState).every((id) => id === directory.place.memberId);
  const { dataDir, io, log } = config;
  const index = replica.status().applied;
  const naming = { dataDir, kind: isSole ? 'rescued' : 'spare', index } as const;
  const path = await saveSomewhere({ ...io, log }, naming, (to) =>
    save(parts, to).catch((cause: unknown) => {
      throw new Error(withoutAdvice(cause), { cause });
    }),
  );
  return `Its state is saved in '${path}': ${replacingAdvice(dataDir, path)}, and start again`;
}

/** The copy keeps all promises of this member, so it may vote beside the others. */
async function save({ config, directory, replica }: RescueParts, dataDir: string): Promise<void> {
  const { place } = directory;
  const { position, bytes } = directory.stateMachine.saveNow();
  const files = { machine: bytes, owner: encodeOwner(directory.owner()) };
  for (const [name, content] of Object.entries(files)) {
    await promisify((await stateFile(config.io.disk, `${dataDir}/${name}`)).write)(content);
  }
  const { index, term } = position;
  const { lastIndex } = replica.status();
  const entries = replica.entries({ from: index + 1, to: lastIndex, bytesMax: Infinity });
  const logPlace = logPlaceOf({ ...config, dataDir, log: silentLog }, place);
  const start = { confState: firstConfOf(place), base: index === 0 ? null : { index, term } };
  // A snapshot that was being installed has replaced the entries, so the member has lost them.
  const isWhole = index + entries.length === lastIndex;
  const rejoinFloorTerm = isWhole ? (directory.wal.floorTerm?.() ?? null) : replica.term;
  // A vote for itself keeps the member from voting a second time in this term.
  const vote = place.memberId;
  const hardState = { term: replica.term + Number(!isWhole), vote, commitIndex: index };
  await replaceWal(logPlace, { ...start, hardState, rejoinFloorTerm });
  if (entries.length === 0) return;
  const { promise, resolve, reject } = deferred<void>();
  const wal = await openWal({ ...logPlace, ...start, clock: config.io.clock, onFailure: reject });
  wal.append({ entries, hardState: null }, resolve);
  await promise.finally(() => wal.close());
}
