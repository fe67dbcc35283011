import { existsSync } from 'node:fs';
import {
  type Disk,
  DiskError,
  type DiskLock,
  type Io,
  silentLog,
  systemClock,
  systemDisk,
  systemNetwork,
  systemRandom,
} from '../../io/index.ts';
import { assert, unreachable } from '../../lib/index.ts';
import { loadLmdb } from '../../store/index.ts';
import { Closers } from '../base/closers.ts';
import { KEPT_PREFIX } from '../base/directory-entries.ts';
import { listSaved, type SavedFile } from '../base/rescue-place.ts';
import { planStart } from '../base/start-plan.ts';
import { readConfig, type ServerConfig } from '../config/config.ts';
import { refuseOthersFiles, returnToOwner } from '../config/data-owner.ts';
import { openSecured } from '../config/secured-ports.ts';
import { resolveTls } from '../config/tls.ts';
import { askPeerForMembers } from '../member/peer-links.ts';
import { askClientPorts } from '../membership/join.ts';
import { namesIn, readNote } from '../membership/members-file.ts';
import { layoutOf, wrongLayout } from '../recovery/foreign-data.ts';
import { inspectDirectory } from '../recovery/start-check.ts';
import { ConfigError, type ServerOptions } from '../settings/options.ts';
import { localhostAddress } from '../settings/own-address.ts';
import { bindAddress, parseUrl } from '../settings/url.ts';
import { checkRestorable } from '../snapshots/restore.ts';
import { checkReplaceable } from '../snapshots/restore-folder.ts';
import { empty, type Raise, recover, restore } from './actions.ts';
import { type Asking, askPeer, askPeers } from './ask-peers.ts';
import type { OwnDirectory, RepairFacts, SnapshotCopy } from './facts.ts';
import { keepData } from './keep-data.ts';
import { makeReadable, readOwnCopy, type Stopped, unmark } from './own-copy.ts';
import { isWaiting, type RepairChoice, type RepairPlan, running, serving } from './plan.ts';
import { readSnapshotCopy, retire, snapshotOf } from './snapshot-copies.ts';

/*
 * `quorate repair`: gathers the facts of facts.ts, and carries out a plan of plan.ts. It holds the
 * directory's lock from first to last, so that no supervisor starts the member in between.
 */

export interface RepairOptions {
  /** The member's own settings. */
  readonly settings: ServerOptions;
  /** How long a peer may take to answer, milliseconds. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** The member's `CACHE_DIRECTORY`, where it may have saved its state. */
  readonly cacheDir: string;
  /** Writes a backup's newest state to a file, and returns its path. `life` is the directory's. */
  readonly backup: ((life: string | null) => Promise<string>) | null;
}

/** A plan that changes something. */
export type RepairAction = Exclude<RepairPlan, { type: 'nothing' | 'blocked' }>;

export class Repair {
  readonly #options: RepairOptions;
  readonly #config: ServerConfig;
  readonly #io: Io;
  readonly #stopped: Stopped;
  readonly #closers = new Closers();
  #lock: DiskLock | null = null;
  #saved: readonly SavedFile[] = [];

  private constructor(options: RepairOptions, config: ServerConfig, dataDir: string) {
    this.#options = options;
    this.#config = config;
    // The steps take the lock themselves, which this repair holds already.
    const lock: Disk['lock'] = async (path) =>
      path === dataDir ? { release: async () => {} } : await systemDisk.lock(path);
    const disk = { ...systemDisk, lock };
    const system = { clock: systemClock, network: systemNetwork, random: systemRandom };
    this.#io = { ...system, disk, log: silentLog };
    this.#stopped = { disk, log: silentLog, dataDir, config };
  }

  /** @throws ConfigError, DiskError */
  static async open(options: RepairOptions): Promise<Repair> {
    await refuseOthersFiles(options.settings);
    const config = await readConfig(options.settings, systemDisk);
    const { dataDir } = config;
    if (dataDir === null) throw new ConfigError('--data-dir: a member in memory has no files');
    const layout = await layoutOf(systemDisk, dataDir);
    if (layout === 'etcd' || layout === 'local') throw wrongLayout(layout, dataDir);
    await loadLmdb();
    return new Repair(options, config, dataDir);
  }

  /** Reads the directory and the files, and asks the peers. Stores nothing. */
  async examine(choice: RepairChoice): Promise<RepairFacts> {
    const { disk, dataDir } = this.#stopped;
    const { signal, cacheDir } = this.#options;
    if (choice.restore !== undefined) await checkRestorable(choice.restore, { signal });
    const isLocked = existsSync(dataDir) && !(await this.#tryLock());
    const directory = await inspectDirectory(disk, dataDir);
    const { self, peers } = await this.askAround(isLocked);
    const isRunning = isLocked || isWaiting(self);
    // The rows matter only if this directory may have to continue.
    const isNeeded = !isRunning && serving(running(peers)).length === 0;
    const checksRows = isNeeded && choice.restore === undefined;
    let own: OwnDirectory = { type: isRunning ? 'running' : 'empty' };
    if (!isRunning && (await layoutOf(disk, dataDir)) === 'restoring') {
      own = { type: 'unreadable', reason: await this.#unfinishedRestore(), end: null };
    } else if (!isRunning && !directory.isForeign && directory.member !== 'none') {
      own = await readOwnCopy(this.#stopped, checksRows || self?.answer.type === 'report');
    }
    this.#saved = await listSaved(disk, dataDir, cacheDir);
    const index = own.type === 'copy' ? own.copy.end.index : 0;
    const isStartRefused =
      planStart(directory).type === 'refuse' || this.#saved.some((file) => file.index > index);
    const files = checksRows ? await this.#readFiles(own) : [];
    if (choice.restore !== undefined) {
      const chosen = await readSnapshotCopy('chosen', choice.restore, signal);
      // The file was verified above. One of etcd has no position to compare.
      if (typeof chosen.content === 'object') files.push(chosen);
    }
    return { name: this.#config.name, dataDir, own, isStartRefused, self, peers, files };
  }

  /** Asks every member that the directory, the settings or another member names. */
  async askAround(isRunning = false): Promise<Pick<RepairFacts, 'self' | 'peers'>> {
    const { settings, timeoutMs, signal } = this.#options;
    const config = this.#config;
    const io = this.#io;
    const tls = resolveTls(settings, config);
    const secured = await openSecured({ tls, io, closers: this.#closers });
    const localhost = await localhostAddress();
    const ask: Asking['ask'] = (url, question) => {
      const address = bindAddress(parseUrl('peer URL', url), localhost);
      return askPeerForMembers({ config, secured, io }, address, question);
    };
    const asking = { clock: io.clock, timeoutMs, signal, ask };
    const noted = await readNote(io.disk, this.#stopped.dataDir);
    const joined = settings.join && (await askClientPorts(settings, settings.join));
    const lists = [config.members, noted?.members, settings.initialCluster];
    const listed = [...lists, joined === 'locked' ? [] : joined?.members].flatMap((it) => it ?? []);
    const { name, members, memberId } = config;
    const [url] = members.find((each) => each.memberId === memberId)?.peerUrls ?? [];
    // Another sole member on this machine may use the same default name and address.
    const asksSelf = url !== undefined && (isRunning || members.length > 1);
    const [self, peers] = await Promise.all([
      asksSelf ? askPeer({ ...asking, timeoutMs: 0 }, { name, url }) : null,
      askPeers(asking, { listed, ownName: name }),
    ]);
    return { self, peers };
  }

  /**
   * Keeps the earlier data, and then changes the directory.
   * @returns the paths at which earlier data now lie
   */
  async carryOut(
    action: RepairAction,
    facts: RepairFacts,
    raise: Raise,
  ): Promise<readonly string[]> {
    const stopped = this.#stopped;
    const { disk, dataDir } = stopped;
    if (action.type === 'unmark') return await unmark(stopped).then(() => []);
    if (action.type === 'restore') await checkReplaceable(dataDir);
    await disk.makeDirectory(dataDir);
    this.#lock ??= await systemDisk.lock(dataDir);
    const how = action.type === 'recover' ? 'copy' : 'link';
    // The remains of a restore are no member's data. An earlier run has kept those.
    const isRemains = (await layoutOf(disk, dataDir)) === 'restoring';
    const kept = isRemains ? null : await keepData(this.#io, dataDir, how);
    await this.#change(action, facts, raise);
    return [...(kept === null ? [] : [kept]), ...(await retire(disk, this.#saved))];
  }

  /** Leaves new files to the directory's owner. */
  async close(): Promise<void> {
    await this.#closers.close();
    await this.#lock?.release();
    if (existsSync(this.#stopped.dataDir)) await returnToOwner(this.#stopped.dataDir);
  }

  async #change(
    action: Exclude<RepairAction, { type: 'unmark' }>,
    facts: RepairFacts,
    raise: Raise,
  ) {
    const stopped = this.#stopped;
    switch (action.type) {
      case 'refill':
        return await empty(stopped, action.source.known);
      case 'recover':
        assert(facts.own.type === 'copy', 'a recovery without data');
        await makeReadable(stopped, facts.own.copy);
        return await recover(stopped, raise);
      case 'restore': {
        const { settings: options, signal } = this.#options;
        const unlock = async (): Promise<void> => {
          await this.#lock?.release();
          this.#lock = null;
        };
        const { name } = facts;
        return await restore(stopped, { file: action.path, name, options, raise, signal, unlock });
      }
      default:
        return unreachable(action);
    }
  }

  async #unfinishedRestore(): Promise<string> {
    const { disk, dataDir } = this.#stopped;
    const kept = (await namesIn(disk, dataDir)).filter((name) => name.startsWith(KEPT_PREFIX));
    const earlier =
      kept.length === 0 ? '' : `; earlier data are in its folder ${kept.sort().at(-1)}`;
    return `a restore was interrupted, and should be repeated${earlier}`;
  }

  /** False if a member holds the directory. */
  async #tryLock(): Promise<boolean> {
    try {
      await systemDisk.makeDirectory(this.#stopped.dataDir);
      this.#lock = await systemDisk.lock(this.#stopped.dataDir);
      return true;
    } catch (error) {
      if (error instanceof DiskError && error.code === 'ELOCKED') return false;
      throw error;
    }
  }

  async #readFiles(own: OwnDirectory): Promise<SnapshotCopy[]> {
    const { backup, signal } = this.#options;
    const files: SnapshotCopy[] = [];
    for (const path of new Set(this.#saved.map(snapshotOf))) {
      files.push(await readSnapshotCopy('saved', path, signal));
    }
    if (backup === null) return files;
    const life = own.type === 'copy' ? (own.copy.cluster.life?.id ?? null) : null;
    return [...files, await readSnapshotCopy('backup', await backup(life), signal)];
  }
}
