import { writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { openBackup, verifyBackup } from '../../../src/backup/index.ts';
import { run } from '../../../src/cli/program.ts';
import { TestHost } from '../../../src/cli/testing/host.ts';
import { fetchRevisionTimes } from '../../../src/client/index.ts';
import { restoreMember, type Server, startServer } from '../../../src/server/index.ts';
import { ANY, type Stored, unpack, unpackSnapshot } from '../stored.ts';
import { expectSample } from './contents.ts';
import { expectReplicas } from './replicas.ts';

/*
 * Since 0.2.0, each release stores the same sample (record.js):
 *
 *   solo.tar.gz      the data directory of a sole member, ended by kill -9
 *   solo.snap.gz     its `snapshot save`
 *   archive.tar.gz   its `backup run`
 *   all.jsonl.gz     its `export --with-ttl`
 *   replica.tar.gz   directories of `startReplica` after a replacement, a join and a removal
 */

const SOLO = { name: 'solo', initialAdvertisePeerUrls: ['http://127.0.0.1:2380'] };

/** `url` is that of a file in the release's folder. */
export function storedSample(url: string): Stored {
  const commit = basename(dirname(fileURLToPath(url)));
  const others: Stored['others'] = {
    async 'are complete in the directory of a member'(directory) {
      unpack(commit, 'solo.tar.gz', directory);
      const startMs = Date.now();
      await using server = await start(directory);
      const { marks } = await fetchRevisionTimes({ endpoints: server.clientUrls });
      expect(marks[0]?.seenMs).toBeLessThan(startMs);
      await expectSample(server, { hasHistory: true });
    },
    'are complete in a snapshot': (directory) =>
      expectRestored(unpackSnapshot(commit, 'solo.snap', directory), directory),
    async 'are complete in a backup'(directory) {
      unpack(commit, 'archive.tar.gz', directory);
      const archive = join(directory, 'archive');
      expect(await verifyBackup({ archive })).toMatchObject([{ problems: [] }]);
      const state = await openBackup({ archive });
      await writeFile(`${archive}.snap`, state.snapshot()).finally(() => state.close());
      await expectRestored(`${archive}.snap`, directory);
    },
    async 'are complete in an export'(directory) {
      await using server = await start(directory);
      const file = unpackSnapshot(commit, 'all.jsonl', directory);
      const host = new TestHost({ environment: { QUORATE_ENDPOINTS: server.clientUrls.join() } });
      expect(await run(['import', file], host), host.errors.join()).toBe(0);
      await expectSample(server, { hasHistory: false });
    },
    async 'are complete in the directories of replicas'(directory) {
      unpack(commit, 'replica.tar.gz', directory);
      await expectReplicas(join(directory, 'replica'));
    },
  };
  return { clusters: [], snapshots: {}, etcdFiles: {}, others };
}

async function expectRestored(file: string, directory: string): Promise<void> {
  await restoreMember({ file, member: { ...SOLO, dataDir: join(directory, 'solo') } });
  await using server = await start(directory);
  await expectSample(server, { hasHistory: true });
}

function start(directory: string): Promise<Server> {
  const dataDir = join(directory, 'solo');
  return startServer({ name: SOLO.name, dataDir, listenPeerUrls: ANY, listenClientUrls: ANY });
}
