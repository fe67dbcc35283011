import { startServer } from '../../../src/server/index.ts';
import { ANY } from '../stored.ts';
import { useBackup } from './program/backup.ts';
import { useClient } from './program/client.ts';
import { useRecipes } from './program/recipes.ts';
import { useReplica } from './program/replica.ts';
import { useSimulator } from './program/sim.ts';

export const PROGRAMS = [runPrograms];

async function runPrograms(directory: string): Promise<void> {
  {
    const urls = { listenClientUrls: ANY, listenPeerUrls: ANY };
    await using server = await startServer({ dataDir: `${directory}/member`, ...urls });
    await using clerk = await server.clerk();
    await useClient(clerk, server.clientUrls);
    await useRecipes(clerk);
    await useBackup(server.clientUrls, directory);
  }
  await useReplica();
  await useSimulator(directory);
}
