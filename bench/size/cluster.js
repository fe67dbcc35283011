/** Starts members on a state that was written without them. */
import fs from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { fetchSnapshot, loadStorage } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { closeCluster, connect, NO_QUOTA, startCluster } from '../harness/clusters.js';
import { openState } from './fill.js';

const { kv, server } = await loadStorage();

/**
 * Restores the members from a tiny backup, and then exchanges their rows. Restoring a large backup
 * would take several times as long.
 * @param {string} state @param {{ members: number, moves: boolean }} options
 */
export async function startOn(state, { members, moves }) {
  const file = await tinyBackup();
  return startCluster({
    size: members,
    flags: NO_QUOTA,
    async prepare(directory, initialCluster) {
      for (const [at, { name, peerUrls }] of initialCluster.entries()) {
        const dataDir = join(directory, name);
        const member = { name, dataDir, initialCluster, initialAdvertisePeerUrls: peerUrls };
        await server.restoreMember({ file, member });
        const own = join(dataDir, 'state');
        const identity = await identityOf(own);
        await fs.rm(own, { recursive: true });
        if (moves && at === members - 1) await fs.rename(state, own);
        else await fs.cp(state, own, { recursive: true, mode: fs.constants.COPYFILE_FICLONE });
        await giveIdentity(own, identity);
      }
    },
  });
}

async function tinyBackup() {
  const cluster = await startCluster({ size: 1 });
  await (await connect(cluster)).put('key', '');
  const file = join(newDirectory(), 'backup');
  for await (const { data } of fetchSnapshot({ endpoints: cluster.urls })) {
    await fs.appendFile(file, data);
  }
  await closeCluster(cluster);
  return file;
}

/** @param {string} directory */
async function identityOf(directory) {
  const home = await openState(directory);
  const { position, life } = new kv.KvStateMachine({ store: home.current });
  await home.close();
  if (life === null) throw new Error('the restored state has no life');
  return { ...position, life: life.id };
}

/** @param {string} directory @param {Awaited<ReturnType<typeof identityOf>>} identity */
async function giveIdentity(directory, { index, term, conf, life }) {
  const home = await openState(directory);
  const store = home.current;
  new kv.KvStateMachine({ store }).apply({ index, term, conf, timeMs: 0, commands: [] });
  for (const { table, key, value } of kv.provisionalLifeRows(store.get.bind(store), life)) {
    store.put(table, key, value);
  }
  await promisify(store.flush).call(store);
  await home.close();
}
