import { cpSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { Members } from '../../server/testing/members.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

/* Bad restores of a sole member. `parts.slow.test.ts` has those of a cluster. */

let members: Members;
afterEach(() => members.close());

const path = (name: string, part = ''): string => join(members.directory(name), part);

function copy(from: string, to: string, part = ''): void {
  rmSync(path(to, part), { recursive: true, force: true });
  cpSync(path(from, part), path(to, part), { recursive: true });
}

async function write(text: string): Promise<void> {
  await members.start('a');
  await members.use(async (clerk) => {
    for (const letter of text) await clerk.append('k', letter);
  });
  await members.stop('a');
}

async function quorate(...words: string[]): Promise<string> {
  const host = new TestHost();
  await run([...words, '--data-dir', path('a')], host);
  return [host.output, ...host.errors].join('\n');
}

test('a sole member refuses a state of another founding, and files that hide peers', async () => {
  members = await Members.open({ names: ['a'] });
  await write('x');
  copy('a', 'other');
  await members.loseDisk('a');
  await write('real');
  copy('a', 'real');
  copy('other', 'a', 'state');
  await expect(members.start('a')).rejects.toThrow(/not belong together.*another life/);
  expect(await quorate('recover')).toContain('do not belong together');
  const own = ['--name', 'a', '--listen-peer-urls', members.peerUrl('a')];
  expect(await quorate('repair', ...own, '--yes')).toContain('put it back');

  // A mark of an older copy shows that it has met a peer, so it is not one of two either.
  copy('real', 'a');
  writeFileSync(path('a', 'wal/OLDER_COPY'), '');
  await expect(members.start('a')).rejects.toThrow("run 'quorate repair'");

  // Without MEMBERS, nothing shows that it is alone, so it is not told to restore a backup.
  copy('real', 'a');
  truncateSync(path('a', 'wal/0000000000000001.wal'), 8_192);
  rmSync(path('a', 'MEMBERS'));
  await expect(members.start('a')).rejects.toThrow(/and start it again$/);

  copy('real', 'a');
  await members.start('a');
  expect(await members.read()).toBe('real');
});
