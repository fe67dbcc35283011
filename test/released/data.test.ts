import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { restoreMember, type Server, startServer } from '../../src/server/index.ts';
import {
  CONTENTS,
  expectContents,
  expectHistory,
  expectKeys,
  ORIGINS,
  startSolo,
  startThree,
  unpack,
  unpackSnapshot,
} from './stored.ts';

let directory: string;
let servers: Server[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-released-'));
  servers = [];
});

afterEach(async () => {
  await stop();
  rmSync(directory, { recursive: true, force: true });
});

async function stop(): Promise<void> {
  await Promise.all(servers.map((server) => server.close()));
  servers = [];
}

async function connect(): Promise<Clerk> {
  return Clerk.connect({ endpoints: servers.flatMap(({ clientUrls }) => clientUrls) });
}

async function write(value: string): Promise<void> {
  const clerk = await connect();
  await clerk.put('after', value);
  await clerk.close();
}

describe('data of the released build are complete at the first start and the second', () => {
  test.each([
    ['a member on its own', 'solo', startSolo],
    ['three members', 'three', startThree],
  ] as const)('in the data directories of %s', async (_, name, start) => {
    unpack(name, directory);
    servers = await start(directory);
    await expectContents(servers, ORIGINS[name]);
    await write('the upgrade');
    await stop();

    servers = await start(directory);
    await expectContents(servers, ORIGINS[name]);
    const clerk = await connect();
    expect(await clerk.get('after')).toBe('the upgrade');
    await clerk.close();
  });

  test('in a snapshot', async () => {
    await restore('three.snap');
    await expectContents(servers, ORIGINS.three);
    await write('the restore');
    await stop();
    servers = [await startRestored()];
    await expectContents(servers, ORIGINS.three);
  });

  test("in a file of etcd's, which holds no sessions", async () => {
    await restore('three.db');
    const clerk = await connect();
    await expectKeys(clerk, ORIGINS.three);
    await expectHistory(clerk);
    expect(await clerk.leases.list()).toEqual([ORIGINS.three.lease]);
    const { revision } = await clerk.put('after', 'the import');
    expect(revision).toBe(CONTENTS.revision + 1);
    await clerk.close();
  });
});

const RESTORED = { name: 'r', initialAdvertisePeerUrls: ['http://127.0.0.1:2380'] };

async function restore(name: 'three.snap' | 'three.db'): Promise<void> {
  const file = unpackSnapshot(name, directory);
  await restoreMember({ file, member: { ...RESTORED, dataDir: join(directory, 'r') } });
  servers = [await startRestored()];
}

function startRestored(): Promise<Server> {
  const any = ['http://127.0.0.1:0'];
  const dataDir = join(directory, 'r');
  return startServer({ ...RESTORED, dataDir, listenPeerUrls: any, listenClientUrls: any });
}
