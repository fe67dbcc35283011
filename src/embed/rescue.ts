import { promisify } from 'node:util';
import { silentLog } from '../io/index.ts';
import { type Replica, stateFile } from '../replica/index.ts';
import { FileWatch, saveSomewhere } from '../server/shared.ts';
import { replaceWal } from '../wal/index.ts';
import { type Directory, logPlaceOf } from './directory.ts';
import type { Config } from './options.ts';
import { encodeOwner } from './owner.ts';
import { firstConfOf } from './place.ts';

interface RescueParts {
  readonly config: Config;
  readonly directory: Directory;
  readonly replica: Replica;
}

/** Ends the member if its files are gone. A sole voter first saves a new data directory. */
export function watchFiles(
  parts: RescueParts,
  onFailure: (error: Error) => void,
): Promise<FileWatch> {
  const { config, directory } = parts;
  const { dataDir, io, log } = config;
  const saved = ['owner', 'machine'].map((name) => ({
    path: `${dataDir}/${name}/state`,
    isOpen: false,
  }));
  const files = () => [...(directory.wal.files?.() ?? []), ...saved];
  return FileWatch.open({ ...io, log, files, rescue: () => rescue(parts), onFailure });
}

async function rescue(parts: RescueParts): Promise<string> {
  const { config, directory, replica } = parts;
  replica.halt();
  const { voters, outgoingVoters } = replica.confState;
  // A copy lacks the entries that were not applied yet, so it must not vote beside others.
  if ([...voters, ...outgoingVoters].some((id) => id !== directory.place.memberId)) {
    return 'Start it with an empty directory while the other members run';
  }
  const { dataDir, io } = config;
  const naming = { dataDir, kind: 'rescued', index: replica.status().applied } as const;
  const path = await saveSomewhere(io, naming, (to) => save(parts, to));
  return `Its state is saved in '${path}': replace '${dataDir}' by that directory, and start again`;
}

async function save({ config, directory, replica }: RescueParts, dataDir: string): Promise<void> {
  const { place } = directory;
  const { position, bytes } = directory.stateMachine.saveNow();
  const files = { machine: bytes, owner: encodeOwner(directory.owner()) };
  for (const [name, content] of Object.entries(files)) {
    await promisify((await stateFile(config.io.disk, `${dataDir}/${name}`)).write)(content);
  }
  const { index, term } = position;
  await replaceWal(logPlaceOf({ ...config, dataDir, log: silentLog }, place), {
    confState: firstConfOf(place),
    hardState: { term: replica.term, vote: place.memberId, commitIndex: index },
    base: index === 0 ? null : { index, term },
    rejoinFloorTerm: null,
  });
}
