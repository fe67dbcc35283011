import { useAdministration } from './program/administration.ts';
import { useClient } from './program/client.ts';
import { useRecipes } from './program/recipes.ts';
import { useReplica } from './program/replica.ts';
import { useServer } from './program/server.ts';

export const PROGRAMS = [runPrograms];

async function runPrograms(directory: string): Promise<void> {
  await useServer(directory, async ({ clientUrls }) => {
    await useClient(clientUrls);
    await useRecipes(clientUrls, directory);
    await useAdministration(clientUrls);
  });
  await useReplica(directory);
}
