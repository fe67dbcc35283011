import { promisify } from 'node:util';
import { DiskError } from '../io/index.ts';
import { DecodeError, utf8Bytes } from '../lib/index.ts';
import {
  type SimpleMachine,
  type StateMachine,
  savedMachine,
  stateFile,
} from '../replica/index.ts';
import type { Closers } from '../server/shared.ts';
import { hasWal, openWal, replaceWal, type Wal, WalError } from '../wal/index.ts';
import { reasonOf } from './error.ts';
import { type Config, refusal } from './options.ts';
import { textOf } from './values.ts';

/*
 *   LOCK            held from before the first read until after the last write
 *   owner/state     an `Owner` as JSON
 *   machine/state   the last snapshot
 *   log/wal/        the log (docs/internals/STORAGE.md)
 */

interface Owner {
  readonly name: string;
  readonly members: readonly string[];
  /** See `SessionMachine.life`. Peers ask for it before the log has been replayed. */
  readonly life: string | null;
}

export interface DirectoryParts {
  readonly config: Config;
  readonly closers: Closers;
  readonly machine: SimpleMachine;
  /** Called if there is no log; see peers.ts. */
  readonly askFloorTerm: () => Promise<number | null>;
  readonly onFailure: (error: Error) => void;
}

/** An open data directory. */
export interface Directory {
  readonly wal: Wal;
  readonly stateMachine: StateMachine;
  /** The life that was stored when the directory was opened. */
  readonly life: string | null;
  /** Stores the life in the background. Call it once at most. */
  keepLife(life: string): void;
}

/** Locks the directory and restores the machine. @throws ConfigError, WalError */
export async function openDirectory(parts: DirectoryParts): Promise<Directory> {
  const { config, closers } = parts;
  const { disk } = config.io;
  try {
    await disk.makeDirectory(config.dataDir);
    const lock = await disk.lock(config.dataDir);
    closers.add(() => lock.release());
    return await openLocked(parts);
  } catch (cause) {
    const isCorrupt = cause instanceof WalError && cause.code === 'CORRUPT';
    if (isCorrupt || cause instanceof DecodeError) throw damaged(config, cause);
    if (!(cause instanceof DiskError)) throw cause;
    const advice = cause.code === 'ELOCKED' ? ': give each member its own directory' : '';
    throw refusal(`dataDir: ${cause.message}${advice}`, { cause });
  }
}

async function openLocked(parts: DirectoryParts): Promise<Directory> {
  const { config, closers, machine, onFailure } = parts;
  const { dataDir, name, members } = config;
  const { disk, clock } = config.io;
  const files = await disk.list(dataDir);
  if (files.includes('wal') && !files.includes('owner')) {
    throw refusal(`${dataDir} belongs to a key/value member: choose another dataDir`);
  }
  const ownerFile = await stateFile(disk, `${dataDir}/owner`);
  const writeOwner = (life: string | null): Promise<void> => {
    const owner: Owner = { name, members: members.map((member) => member.name), life };
    return promisify(ownerFile.write)(utf8Bytes(JSON.stringify(owner)));
  };
  const owner = ownerFile.initial === null ? null : readOwner(config, ownerFile.initial);
  const storage = await stateFile(disk, `${dataDir}/machine`);
  const stateMachine = savedMachine(machine, { storage, clock });
  const wal = await openLog(parts, { stateMachine, wasUsed: owner !== null });
  closers.add(() => wal.close());
  if (owner === null) await writeOwner(null);
  // A later start then resets a machine that still holds the commands which the log will replay.
  if (storage.initial === null) await promisify(stateMachine.flush).call(stateMachine);
  let writing = Promise.resolve();
  closers.add(() => writing);
  const keepLife = (life: string): void => {
    writing = writeOwner(life).catch(onFailure);
  };
  return { wal, stateMachine, life: owner?.life ?? null, keepLife };
}

async function openLog(
  { config, askFloorTerm, onFailure }: DirectoryParts,
  { stateMachine, wasUsed }: { stateMachine: StateMachine; wasUsed: boolean },
): Promise<Wal> {
  const { dataDir, clusterId, memberId, confState, log } = config;
  const { disk, clock } = config.io;
  const place = { disk, log, directory: `${dataDir}/log`, identity: { clusterId, memberId } };
  const { index, term } = stateMachine.durable;
  const base = index === 0 ? null : { index, term };
  if (!(await hasWal(place))) {
    if (wasUsed || base !== null) throw damaged(config, new Error('the log is missing'));
    const rejoinFloorTerm = await askFloorTerm();
    if (rejoinFloorTerm !== null) {
      const hardState = { term: rejoinFloorTerm + 1, vote: null, commitIndex: 0 };
      await replaceWal(place, { confState, hardState, base, rejoinFloorTerm });
    }
  }
  return await openWal({ ...place, clock, confState, base, onFailure });
}

function readOwner(config: Config, bytes: Uint8Array): Owner {
  const { dataDir, name, members } = config;
  const owner = parseOwner(config, bytes);
  const [stored, given] = [owner.members.join(', '), members.map((each) => each.name).join(', ')];
  if (stored !== given) {
    throw refusal(
      `${dataDir} belongs to a cluster of ${stored}, but members has ${given}: ` +
        'keep the names; only addresses may change',
    );
  }
  if (owner.name !== name) {
    throw refusal(`${dataDir} belongs to ${owner.name}, not to ${name}: correct name or dataDir`);
  }
  return owner;
}

function parseOwner(config: Config, bytes: Uint8Array): Owner {
  try {
    const { name, members, life } = JSON.parse(textOf(bytes));
    const isLife = life === null || /^[0-9a-f]{32}$/.test(life);
    if (typeof name !== 'string' || !Array.isArray(members) || !isLife) {
      throw new TypeError('a field is missing or wrong');
    }
    return { name, members, life };
  } catch (cause) {
    throw damaged(config, new Error('owner/state is unreadable', { cause }));
  }
}

function damaged({ dataDir, members }: Config, cause: Error): Error {
  const advice =
    members.length === 1
      ? 'restore it from a backup'
      : 'move it away and start again while all other members run';
  return refusal(`${dataDir} is damaged (${reasonOf(cause)}): ${advice}`, { cause });
}
