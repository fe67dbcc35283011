import { cp } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { fencedFile, withLock } from '../../recipes/index.ts';
import { Members } from '../../server/testing/members.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

async function start(count: number): Promise<Members> {
  const members = await Members.start(count);
  onTestFinished(() => members.close());
  return members;
}

async function quorate(...args: string[]): Promise<void> {
  expect(await run(args, new TestHost()), args.join(' ')).toBe(0);
}

/** Returns the token with which it wrote a fenced file. */
function writeFenced(members: Members): Promise<number> {
  return members.use((clerk) =>
    withLock(clerk, 'invoices', async ({ fencingToken }) => {
      await (await fencedFile(`${members.root}/invoice`, fencingToken)).write('');
      return fencingToken;
    }),
  );
}

/** Resumes a watch of etcd's API. The result returns all that it has received. */
async function watchFrom(url: string, revision: number): Promise<() => Promise<string>> {
  const body = JSON.stringify({ create_request: { key: btoa('k'), start_revision: revision } });
  const response = await fetch(`${url}/v3/watch`, { method: 'POST', body });
  return async () => {
    let text = '';
    for await (const part of response.body ?? []) {
      text += Buffer.from(part);
      if (text.includes('canceled')) break;
    }
    return text;
  };
}

test('tokens rise if one survivor is recovered twice, unless it keeps its revision', async () => {
  const members = await start(3);
  const [directory, copy] = [members.directory('m3'), members.directory('copy')];
  await writeFenced(members);
  await members.agreed();
  await members.stop('m3');
  await cp(directory, copy, { recursive: true });
  await writeFenced(members);
  const first = await writeFenced(members);
  const recovered = async (...flags: string[]): Promise<number> => {
    await members.loseDisk('m1', 'm2', 'm3');
    await cp(copy, directory, { recursive: true });
    await quorate('recover', '--data-dir', directory, '--yes', '--timeout', '1ms', ...flags);
    await members.start('m3');
    return await writeFenced(members);
  };
  await expect(recovered('--keep-revision')).rejects.toThrow(/token/);
  const short = await recovered('--short-revision');
  expect([short > first, short < 1e14]).toEqual([true, true]);
  const usual = await recovered();
  expect([usual > short, usual < 1e14]).toEqual([true, true]);
  const long = await recovered('--long-revision');
  expect(long).toBeGreaterThan(1e15);
  expect(await recovered('--long-revision')).toBeGreaterThan(long);
});

test('tokens rise and old watches end if one snapshot is restored twice', async () => {
  const members = await start(3);
  const file = `${members.root}/saved`;
  const cluster = members.founders.map(({ name, peerUrls }) => `${name}=${peerUrls}`).join();
  await members.append('kept');
  await quorate('snapshot', 'save', file, '--endpoints', members.clientUrl('m1'));
  for (let restores = 0; restores < 2; restores++) {
    const token = await writeFenced(members);
    await members.loseDisk('m1', 'm2', 'm3');
    for (const { name, peerUrls } of members.founders) {
      const who = [`--name=${name}`, `--initial-advertise-peer-urls=${peerUrls}`];
      const where = [`--data-dir=${members.directory(name)}`, `--initial-cluster=${cluster}`];
      await quorate('snapshot', 'restore', file, ...who, ...where, '--bump-revision=auto');
    }
    // This watch comes before the first leader has raised the revision.
    await members.start('m1');
    const received = await watchFrom(members.clientUrl('m1'), token + 5);
    await members.startAll(['m2', 'm3']);
    expect(await writeFenced(members)).toBeGreaterThan(token);
    expect(await received()).toContain('compact_revision');
    expect(await members.read()).toBe('kept');
    await members.agreed();
  }
});
