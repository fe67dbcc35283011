import { unpackSnapshot } from '../stored.ts';
import { useClient } from './program/client.ts';
import { useEtcd3 } from './program/etcd3.ts';
import { useReplica } from './program/replica.ts';
import { useServer } from './program/server.ts';

export const PROGRAMS = [runPrograms];

async function runPrograms(directory: string): Promise<void> {
  await useServer(unpackSnapshot('9c962d3', 'three.db', directory), async ({ clientUrls }) => {
    await useClient(clientUrls);
    await useEtcd3(clientUrls[0] ?? '');
  });
  await useReplica();
}
