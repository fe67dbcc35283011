import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { systemDisk } from '../io/index.ts';
import { stateFile } from '../replica/index.ts';
import { decodeOwner, encodeOwner, type Owner } from './owner.ts';
import { cluster } from './testing/cluster.ts';

test("a member refuses a key/value member's directory", async () => {
  const { dirOf, start } = await cluster(['a']);
  mkdirSync(join(dirOf('a'), 'wal'), { recursive: true, mode: 0o700 });
  await expect(start('a')).rejects.toThrow('belongs to a key/value member');
});

const without = { clusterId: 1n, memberId: 2n, members: [], firstVoters: [], isRecorded: true };

test.each<[string, Partial<Owner>, RegExp]>([
  ['another member', { name: 'b' }, /belongs to b, not to a/],
  ['another cluster', { members: ['b'], place: null }, /belongs to a cluster of b/],
  ['a removed member', { place: without }, /removed/],
])('a member refuses the directory of %s', async (_, changes, reason) => {
  const { dirOf, start } = await cluster(['a']);
  await (await start('a')).close();
  const file = await stateFile(systemDisk, `${dirOf('a')}/owner`);
  const owner = decodeOwner(file.initial ?? new Uint8Array());
  await promisify(file.write)(encodeOwner({ ...owner, ...changes }));
  await expect(start('a')).rejects.toThrow(reason);
});
