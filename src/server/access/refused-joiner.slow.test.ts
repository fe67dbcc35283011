import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import type { ServerOptions } from '../index.ts';
import { Members } from '../testing/members.ts';

/** The open member a runs alone. `join` starts b with a password for root. */
async function soleOpenMember() {
  const members = await Members.open({ names: ['a', 'b'], founders: ['a'] });
  onTestFinished(() => members.close());
  await (await members.start('a')).ready;
  const initialRootPasswordFile = `${members.root}/password`;
  writeFileSync(initialRootPasswordFile, 'a password');
  const join = (more: ServerOptions = {}) =>
    members.start('b', { join: members.urls('a'), initialRootPasswordFile, ...more });
  return { members, initialRootPasswordFile, join };
}

test('a joiner that is refused does not cost the cluster its majority', async () => {
  const { members, join } = await soleOpenMember();
  const role = { method: 'POST', body: '{"name":"reader"}' };
  expect((await fetch(`${members.clientUrl('a')}/v3/auth/role/add`, role)).ok).toBe(true);
  expect((await (await join()).stopped)?.message).toContain('password has no effect');
  await members.stop('b');
  expect(members.lines.join('\n')).not.toContain('gets its vote');
  await members.append('served');

  await members.start('b', { join: members.urls('a') });
  await members.haveVoters('a', 'b');
});

test('a joiner whose settings suit the cluster gets its vote', async () => {
  const { members, join } = await soleOpenMember();
  await (await join()).ready;
  await members.says('a', /b has caught up and gets its vote/);
});

test('so does one that joins a cluster with logins', async () => {
  const { members, initialRootPasswordFile, join } = await soleOpenMember();
  await members.stop('a');
  await members.start('a', { initialRootPasswordFile });
  await members.says('a', /access control is on/);
  await join({ joinAuth: { user: 'root', password: 'a password' } });
  await members.says('a', /b has caught up and gets its vote/);
});
