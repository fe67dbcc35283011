import { readdir, rename, writeFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { EXIT } from '../../cli/exit.ts';
import { run } from '../../cli/program.ts';
import { TestHost } from '../../cli/testing/host.ts';
import { changeMembers, fetchMembers } from '../../client/index.ts';
import { MemberRemovedError, newRootPassword, type ServerOptions, startServer } from '../index.ts';
import { Members } from '../testing/members.ts';

const ALL = ['a', 'b', 'c'];

let machines: Members;
beforeEach(async () => {
  const options = { heartbeatIntervalMs: 30, electionTimeoutMs: 300, strictReconfigCheck: false };
  machines = await Members.open({ names: [...ALL, 'd'], founders: [], options });
});
afterEach(() => machines.close());

const put = (at: string) => machines.use((clerk) => clerk.put('k', 'precious'), [at]);
const valueAt = (at: string) => machines.use((clerk) => clerk.get('k'), [at]);
const statusOf = (name: string) => machines.servers.get(name)?.status();
const idOf = (name: string) => statusOf(name)?.memberId ?? 0n;
const dirOf = (name: string) => `${machines.root}/${name}`;
const start = (names: readonly string[], options: ServerOptions) =>
  Promise.all(names.map((name) => machines.start(name, options)));

function manual(): ServerOptions {
  return { initialCluster: machines.listed(...ALL), join: machines.urls(...ALL), founding: 'all' };
}

async function quorate(...args: string[]): Promise<string> {
  const host = new TestHost();
  await run(args, host);
  return host.output;
}

const doctor = () => quorate('doctor', '--endpoints', machines.clientUrl('a'));

test('founders without their volumes wait, and one that stays empty gets a new id', async () => {
  await start(ALL, manual());
  await machines.haveVoters(...ALL);
  await put('a');
  expect(await doctor()).not.toContain('--founding');
  const before = idOf('a');
  await machines.stop(...ALL);
  for (const name of ['a', 'b']) await rename(dirOf(name), `${dirOf(name)}.volume`);
  const late = machines.start('a', manual());
  void machines.start('b', manual());
  for (const name of ['a', 'b']) await machines.says(name, /--founding all needs all 3 founders/);
  await machines.loseDisk('b');
  await rename(`${dirOf('b')}.volume`, dirOf('b'));
  await start(['b', 'c'], manual());
  expect((await late).memberId).not.toBe(before);
  expect(await valueAt('a')).toBe('precious');
});

test('a member without a login gets a new id too, so its late volume has no vote', async () => {
  const locked = { ...manual(), initialRootHashFile: dirOf('root.hash') };
  await writeFile(locked.initialRootHashFile, (await newRootPassword()).hash);
  await start(ALL, locked);
  const asking = { endpoints: machines.urls('b') };
  await expect.poll(() => fetchMembers(asking).catch(({ code }) => code)).toBe('LOGIN_REQUIRED');
  await expect.poll(() => ALL.every((name) => statusOf(name)?.life)).toBe(true);
  const before = idOf('a');
  await machines.stop('a');
  await rename(dirOf('a'), dirOf('volume'));
  expect((await machines.start('a', locked)).memberId).not.toBe(before);
  await machines.says('a', /has its vote/);
  await machines.loseDisk('a');
  await rename(dirOf('volume'), dirOf('a'));
  expect(await (await machines.start('a', locked)).stopped).toBeInstanceOf(MemberRemovedError);
});

test('with founding all, one of two founders waits for its volume or a recovery', async () => {
  const two = { ...manual(), initialCluster: machines.listed('a', 'b') };
  await start(['a', 'b'], two);
  await machines.haveVoters('a', 'b');
  await machines.loseDisk('a');
  void machines.start('a', two);
  await machines.says('a', /quorate repair/);
});

test('doctor advises never to a sole founder, which then waits for its cluster', async () => {
  await machines.start('a');
  await put('a');
  await start(['b', 'c'], { join: machines.urls('a') });
  await machines.haveVoters(...ALL);
  await expect.poll(doctor).toContain('Set --founding never for the next start of a.');
  await machines.stop('b', 'c');
  await machines.loseDisk('a');
  const started = machines.start('a', { founding: 'never' });
  await machines.says('a', /no member answers, and these flags found no cluster/);
  await Promise.all([started, start(['b', 'c'], { join: machines.urls('a') })]);
  expect(await valueAt('a')).toBe('precious');
  expect(await doctor()).not.toContain('--founding');
});

test('a third voter decides nothing until both founders know of it', async () => {
  const first: ServerOptions = {
    founding: 'majority',
    initialCluster: machines.listed('a', 'b'),
    requestTimeoutMs: 1_000,
  };
  await start(['a', 'b'], first);
  await machines.haveVoters('a', 'b');
  await machines.start('c', { join: machines.urls('a', 'b'), joinAsLearner: true });
  await put('a');
  await expect.poll(() => statusOf('c')?.revision).toBe(2);
  const [leader, other] = statusOf('a')?.role === 'leader' ? ['a', 'b'] : ['b', 'a'];
  await machines.stop(other);
  const asking = { endpoints: machines.urls(leader), timeoutMs: 1_500 };
  await expect(changeMembers(asking, { type: 'promote', memberId: idOf('c') })).rejects.toThrow();
  await machines.stop('c');
  await machines.loseDisk(leader);
  await start(['a', 'b'], first);
  expect(await valueAt(leader)).toBe('precious');
});

test('a removal next to the two founders is complete when it is answered', async () => {
  // A leader that is removed has one election timeout to hand over.
  const steady = { electionTimeoutMs: 2_000 };
  await start(['a', 'b'], { ...steady, initialCluster: machines.listed('a', 'b') });
  await machines.haveVoters('a', 'b');
  await machines.start('c', { ...steady, join: machines.urls('a') });
  await machines.haveVoters(...ALL);
  const asking = { endpoints: machines.urls('a') };
  for (const name of ['c', 'b']) {
    await changeMembers(asking, { type: 'remove', memberId: idOf(name) });
    expect((await fetchMembers(asking)).members.map((each) => each.name)).not.toContain(name);
  }
});

test('a member that was restored alone is refused, and its file restores it well', async () => {
  const [snapshot, file] = [dirOf('snapshot'), dirOf('quorate.yaml')];
  await machines.start('a');
  await put('a');
  await quorate('snapshot', 'save', snapshot, '--endpoints', machines.clientUrl('a'));
  await machines.loseDisk('a');
  await quorate('snapshot', 'restore', snapshot, '--name', 'a', '--data-dir', dirOf('a'));
  await expect(machines.start('a', manual())).rejects.toThrow(/a, b, c, .* restored for a alone/);
  await machines.loseDisk('a');
  const cluster = ALL.map((name) => `${name}=${machines.peerUrl(name)}`);
  for (const name of ALL) {
    await writeFile(file, `name: ${name}\ndata-dir: ${file}.unused\ninitial-cluster: ${cluster}`);
    await quorate(
      'snapshot',
      'restore',
      snapshot,
      '--config-file',
      file,
      '--data-dir',
      dirOf(name),
    );
  }
  await start(ALL, { ...manual(), founding: 'majority' });
  await machines.haveVoters(...ALL);
  expect(await valueAt('c')).toBe('precious');
  await expect.poll(doctor).toContain('Set --founding all for the next start of');
});

test('a restore takes the file of a sole member, unless it is empty or joins', async () => {
  const [snapshot, file] = [dirOf('snapshot'), dirOf('quorate.yaml')];
  const { memberId } = await machines.start('a');
  await quorate('snapshot', 'save', snapshot, '--endpoints', machines.clientUrl('a'));
  const restore = ['snapshot', 'restore', snapshot, '--config-file', file];
  await writeFile(file, `data-dir: ${dirOf('b')}\nlisten-peer-urls: ${machines.peerUrl('a')}`);
  expect(await quorate(...restore)).toContain(memberId.toString(16));
  await writeFile(file, `data-dir: ${dirOf('d')}`);
  await run(restore.slice(0, 3), new TestHost({ environment: { QUORATE_CONFIG_FILE: file } }));
  expect(await readdir(dirOf('d'))).toContain('state');
  await writeFile(file, `data-dir: ${dirOf('c')}\njoin: ${machines.clientUrl('a')}`);
  const host = new TestHost();
  expect(await run(restore, host)).toBe(EXIT.usage);
  expect(host.errors.join()).toContain('a cluster of its own');
  await writeFile(file, '');
  expect(await run(restore, new TestHost())).toBe(EXIT.usage);
});

test('founders that are all empty begin nothing beside a learner with the data', async () => {
  await start(ALL, manual());
  await machines.haveVoters(...ALL);
  await machines.start('d', { join: machines.urls(...ALL), joinAsLearner: true });
  await put('a');
  await expect.poll(() => statusOf('d')?.revision).toBe(2);
  await machines.loseDisk(...ALL);
  for (const name of ALL) void machines.start(name, manual());
  for (const name of ALL) await machines.says(name, /joining: asking/);
  const advice = () => quorate('doctor', '--endpoints', machines.clientUrl('d'));
  await expect.poll(advice).toContain("stop d, run 'quorate repair");
});

test('a misspelled rule is refused, because it would mean a majority', async () => {
  const options = { dataDir: { memory: true }, founding: 'All' } as unknown as ServerOptions;
  await expect(startServer(options)).rejects.toThrow("founding: expected 'majority', 'all' or");
});
