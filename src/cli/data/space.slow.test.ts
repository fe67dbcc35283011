import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { API_LIMITS } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import { queue } from '../../recipes/index.ts';
import { TestHost } from '../testing/host.ts';
import { openCluster } from './testing/cluster.ts';

const MIB = 1024 * 1024;
const PATIENT = { timeout: 90_000 };
/** With its key it takes four pages of 4 KiB. */
const VALUE = 'v'.repeat(16_000);

async function fill(clerk: Clerk, prefix: string, bytes: number): Promise<number> {
  const length = Math.floor(bytes / 16_384);
  await Promise.all(
    Array.from({ length }, (_, n) => clerk.put(prefix + n, VALUE, { timeoutMs: 90_000 })),
  );
  return length;
}

async function countOf(clerk: Clerk, prefix: string): Promise<number> {
  return (await clerk.range({ prefix }, { countOnly: true })).count;
}

test('keys that fill 70 % of the quota are deleted, and all return beside a writer', async () => {
  const { clerk, quorate } = await openCluster({ quotaBackendBytes: 16 * MIB });
  const keys = await fill(clerk, 'app/', 0.7 * 16 * MIB);
  const before = (await clerk.delete({ prefix: 'app/' })).revision - 1;
  for (let round = 0; round < 3; round++) await fill(clerk, 'cache/', MIB);
  const read = () => clerk.get('k', { revision: before - 1 }).catch(({ code }) => code);
  let isDone = false;
  const writing = (async () => {
    for (let n = 0; n < 10_000 && !isDone; n++) await clerk.put('steady', `${n}`);
  })();
  const undo = await quorate(`undo app/ --prefix --rev ${before} --yes`);
  isDone = true;
  await writing;
  expect([undo.code, undo.err, await countOf(clerk, 'app/')]).toEqual([0, '', keys]);
  await expect.poll(read, PATIENT).toBe('COMPACTED');
  expect(await clerk.get('app/0', { revision: before })).toBe(VALUE);
  await expect.poll(async () => (await quorate('doctor')).out, PATIENT).not.toMatch(/1\d\d % of/);
});

test('an undo that lacks room says so before it writes, also in a dry run', async () => {
  const { clerk, quorate } = await openCluster({ quotaBackendBytes: 8 * MIB });
  await fill(clerk, 'old/', 5 * MIB);
  const line = `undo old/ --prefix --rev ${(await clerk.delete({ prefix: 'old/' })).revision - 1}`;
  await fill(clerk, 'new/', 5 * MIB);
  for (const flag of ['--dry-run', '--yes']) {
    const err = expect.stringMatching(/needs at least .* \(nothing was changed\)/);
    expect(await quorate(`${line} ${flag}`)).toMatchObject({ code: 1, err });
  }
  await clerk.delete({ prefix: 'new/' });
  expect((await quorate(`${line} --dry-run`)).err).toBe('');
  await quorate('quota set old/ 2MiB');
  expect((await quorate(`${line} --yes`)).err).toMatch(/old\/.*nothing was changed/);
  expect(await countOf(clerk, 'old/')).toBe(0);
});

test('an export holds its revision against a retention, until it ends', async () => {
  const { clerk, quorate } = await openCluster({ autoCompactionRetention: 50 });
  const keys = await fill(clerk, 'app/', 3 * MIB);
  const read = (revision: number) => clerk.get('k', { revision }).catch(({ code }) => code);
  const host = new TestHost();
  // The output is slower than the retention, and the last key changes meanwhile.
  host.out = () => clerk.put('app/99', '').then(() => sleep(10, true));
  expect(await quorate('export app/', host)).toMatchObject({ code: 0 });
  await expect.poll(() => read(keys + 1), PATIENT).toBe('COMPACTED');
});

test('workers drain a backlog that has filled the quota', async () => {
  const { clerk } = await openCluster({ quotaBackendBytes: 2 * MIB });
  const jobs = queue(clerk, 'jobs');
  let added = 0;
  const adding = async (): Promise<void> => {
    for (; added < 500; added++) await jobs.add(VALUE + VALUE, { group: `${added % 7}` });
  };
  await expect(adding()).rejects.toMatchObject({ code: 'NO_SPACE' });
  const stop = new AbortController();
  const working = jobs.work((_, { tx }) => tx.increment('done'), {
    concurrency: 4,
    signal: stop.signal,
  });
  await expect.poll(() => clerk.get('done'), PATIENT).toBe(`${added}`);
  stop.abort();
  await working;
});

test('an undo checks its rights to all keys before it writes the first', async () => {
  const { clerk, quorate } = await openCluster({ bcryptCost: 4 });
  await Promise.all(Array.from({ length: 200 }, (_, n) => clerk.put(`p/a/${n}`, '')));
  const { revision } = await clerk.put('p/z', '');
  await clerk.delete({ prefix: 'p/' });
  for (const line of [
    'user add root:made-up',
    'user grant-role root root',
    'user add ann:made-up',
    'role add staff',
    'role grant-permission staff read p/ --prefix',
    'role grant-permission staff write p/a/ --prefix',
    'user grant-role ann staff',
    'auth enable',
  ]) {
    expect(await quorate(line), line).toMatchObject({ code: 0 });
  }
  const undo = (to: number) => quorate(`undo p/ --prefix --rev ${to} --yes --user ann:made-up`);
  expect((await undo(revision)).err).toMatch(/permission denied.*nothing was changed/);
  expect((await undo(revision - 1)).out).toContain('Changed 200 keys');
});

test('a deletion in parts frees a quota full of long keys, and holds its past', async () => {
  const { clerk } = await openCluster({ quotaBackendBytes: 8 * MIB });
  let keys = 0;
  const fillUp = async (): Promise<void> => {
    for (; keys < 1_000; keys++)
      await clerk.put(`old/${keys}`.padEnd(API_LIMITS.keyBytesMax, 'k'), VALUE);
  };
  await expect(fillUp()).rejects.toMatchObject({ code: 'NO_SPACE' });
  const { deleted, revisionBefore: revision } = await clerk.deleteInParts({ prefix: 'old/' });
  expect(deleted).toBe(keys);
  await expect.poll(() => fill(clerk, 'new/', MIB).catch(String), PATIENT).toBe(64);
  expect((await clerk.range({ prefix: 'old/' }, { countOnly: true, revision })).count).toBe(keys);
});
