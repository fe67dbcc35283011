import { cpSync } from 'node:fs';
import { expect, test } from 'vitest';
import { systemDisk } from '../io/index.ts';
import { readFinding, writeFinding } from '../wal/index.ts';
import { cluster, itemsOf } from './testing/cluster.ts';

const FAST = { electionTimeoutMs: 300 };
/** Only a hang reaches this limit. */
const PATIENT = { timeoutMs: 60_000 };

test('a replica that is an older copy rejoins at its next start', async () => {
  const { start, dirOf, lines } = await cluster(['a', 'b', 'c'], FAST);
  const [a, , c] = await Promise.all([start('a'), start('b'), start('c')]);
  await c.execute(1, PATIENT);
  await c.close();
  await a.execute(2, PATIENT);
  const place = { disk: systemDisk, directory: `${dirOf('c')}/log` };
  await writeFinding(place, 'olderCopy');
  const again = await start('c');
  await again.execute(3, PATIENT);
  expect([await itemsOf(again), await readFinding(place)]).toEqual([[1, 2, 3], null]);
  expect(lines.join()).toContain('coming back from an older copy');
});

test('a replica that has more than a reverted majority stops, and the advice works', async () => {
  const { start, dirOf, wipe } = await cluster(['a', 'b', 'c'], FAST);
  const run = async (command: number): Promise<void> => {
    const all = await Promise.all([start('a'), start('b'), start('c')]);
    await all[2].execute(command, PATIENT);
    for (const replica of all) await itemsOf(replica);
    await Promise.all(all.map((replica) => replica.close()));
  };
  await run(1);
  for (const name of ['a', 'b']) cpSync(dirOf(name), dirOf(`${name}.old`), { recursive: true });
  await run(2);
  const reverted = (name: string) => start(name, { dataDir: dirOf(`${name}.old`) });
  const [a] = await Promise.all([reverted('a'), reverted('b')]);
  await a.execute(3, PATIENT);
  const { stopped } = await start('c');
  expect((await stopped)?.message).toContain('has another history than the majority');
  await expect(start('c')).rejects.toThrow('do not delete it');
  wipe('c');
  const again = await start('c');
  await again.execute(4, PATIENT);
  expect(await itemsOf(again)).toEqual([1, 3, 4]);
});
