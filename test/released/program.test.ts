import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { useClient } from './program/client.ts';
import { useEtcd3 } from './program/etcd3.ts';
import { useReplica } from './program/replica.ts';
import { useServer } from './program/server.ts';
import { unpackSnapshot } from './stored.ts';

/** Names that each entry point of the released build exports. */
const EXPORTS: Readonly<Record<string, readonly string[]>> = JSON.parse(
  readFileSync(new URL('golden/exports.json', import.meta.url), 'utf8'),
);

/* `npm run verify` tests the types by compiling the programs. */
test.each(Object.entries(EXPORTS))(
  'the program for the entry point %s uses each of its released exports',
  (entry, names) => {
    const text = readFileSync(new URL(`program/${entry}.ts`, import.meta.url), 'utf8');
    const from = `from '../../../src/${entry}/index.ts'`;
    const list = text.slice(0, text.indexOf(from)).split('import {').at(-1) ?? '';
    const imported = list.split(',').map((name) => name.replace(/^\s*(type )?|[\s}]+$/g, ''));
    expect(imported).toEqual(expect.arrayContaining([...names]));
  },
);

test('programs written for the released build run', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-program-'));
  try {
    await useServer(unpackSnapshot('three.db', directory), async ({ clientUrls }) => {
      await useClient(clientUrls);
      await useEtcd3(clientUrls[0] ?? '');
    });
    await useReplica();
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
