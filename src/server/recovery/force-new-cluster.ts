import { advise } from '../../advice/index.ts';
import { type Disk, type Io, writeMarker } from '../../io/index.ts';
import { FORCED_FILE } from '../base/directory-entries.ts';
import type { ServerConfig } from '../config/config.ts';
import { askTerms, type OpenAskLink } from '../membership/ask-terms.ts';
import { readMembership } from '../membership/members-file.ts';
import { ConfigError } from '../settings/options.ts';
import { majorityOf } from './floor.ts';
import { type OpenedSurvivor, openSurvivor } from './recover.ts';

/*
 * `--force-new-cluster` recovers without confirmation, for scripts that were written for etcd. The
 * flag often stays in a unit file, where it would split the cluster at a later restart. So only the
 * first start with the flag acts, even if that start had nothing to do.
 */

const FLAG = '--force-new-cluster';
const LEAVE_OUT = advise('leaveOutFlag', { flag: FLAG });

export interface ForceParts {
  readonly config: Pick<ServerConfig, 'dataDir' | 'memberId' | 'name' | 'timing' | 'voters'> &
    Partial<Pick<ServerConfig, 'holdsLevel'>>;
  readonly io: Pick<Io, 'clock' | 'disk' | 'log'>;
  /** Default: with the system's clock and LMDB. */
  readonly openSurvivor?: typeof openSurvivor;
  readonly openLink: OpenAskLink;
  /** Ends the wait for other members. */
  readonly signal: AbortSignal | undefined;
}

/**
 * Carries out the flag, unless an earlier start did.
 * @returns false: the membership is unchanged.
 * @throws ConfigError if a majority answers; otherwise as `openSurvivor`.
 */
export async function forceNewCluster(parts: ForceParts): Promise<boolean> {
  const { dataDir } = parts.config;
  const { disk, log } = parts.io;
  if (dataDir === null) return false;
  await disk.makeDirectory(dataDir);
  if ((await disk.list(dataDir)).includes(FORCED_FILE)) {
    log.warn(
      `${FLAG}: ignored, because it acts only once: ${LEAVE_OUT}. If the majority is lost again, ` +
        "use 'quorate repair'",
    );
    return false;
  }
  const isChanged = (await readMembership(disk, dataDir)) !== null && (await force(parts, dataDir));
  // After a crash here, the next start finds a sole member and records the flag then.
  await recordFlag(disk, dataDir);
  return isChanged;
}

async function force(parts: ForceParts, dataDir: string): Promise<boolean> {
  const { disk, log } = parts.io;
  const opened = await (parts.openSurvivor ?? openSurvivor)({
    dataDir,
    disk,
    log,
    holdsLevel: parts.config.holdsLevel,
  });
  try {
    const { others, revision, keys, lastTerm, lastIndex, written, doubts } = opened.survivor;
    if (others.length === 0) {
      log.warn(`${FLAG}: this is the only member already: ${LEAVE_OUT}`);
      return false;
    }
    if (await majorityAnswers(parts, opened)) {
      throw new ConfigError(
        `${FLAG}: refused, because a majority of the cluster answers: ${LEAVE_OUT}`,
      );
    }
    if (opened.expectsBackup) {
      throw new ConfigError(
        `${FLAG}: refused, because the continuous backup may have newer writes: ${LEAVE_OUT}, ` +
          "and run 'quorate repair --backup ARCHIVE'",
      );
    }
    await opened.recover();
    log.warn(`${FLAG}: a cluster of its own now. From now on, ${LEAVE_OUT}`, {
      revision,
      keys,
      doubts,
      lastTerm,
      lastIndex,
      written: written.toISOString(),
      neverStartAgain: others,
    });
    return true;
  } finally {
    await opened.close();
  }
}

/**
 * Whether this member and those that answer within an election timeout are a majority of the
 * voters. Members of another life do not answer.
 */
async function majorityAnswers(parts: ForceParts, { lineage }: OpenedSurvivor): Promise<boolean> {
  const { config, io, signal } = parts;
  const { memberId, voters, name, dataDir: directory } = config;
  const others = voters.filter((id) => id !== memberId);
  const needed = Math.max(1, majorityOf(voters.length) - (voters.length - others.length));
  // Without `lineageOf`, an answer also counts if that member knows other voters.
  const openLink: OpenAskLink = async (...given) => {
    const link = await parts.openLink(...given);
    return { send: (messages) => link.send(messages), close: () => link.close() };
  };
  const asking = { memberId, name, directory, others, voters, lineage, signal, isNew: false };
  try {
    return await askTerms({ ...asking, ...io, openLink }, (answers, elapsedMs) => {
      // A member in term 0 has lost its data, or never had any.
      const running = [...answers.values()].filter((each) => each.type === 'runs' && each.term > 0);
      if (running.length >= needed) return true;
      return elapsedMs < config.timing.electionTimeoutMs ? null : false;
    });
  } catch (error) {
    // A leader that joined after this member stopped has called, so a majority exists.
    if (error instanceof ConfigError) return true;
    throw error;
  }
}

async function recordFlag(disk: Disk, dataDir: string): Promise<void> {
  const lock = await disk.lock(dataDir);
  try {
    await writeMarker(disk, { directory: dataDir, name: FORCED_FILE });
  } finally {
    await lock.release();
  }
}
