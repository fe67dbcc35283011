import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, inject, onTestFinished, test, vi } from 'vitest';
import { Clerk } from '../../client/index.ts';
import { findFreePorts, ProcessCluster } from './index.ts';

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-parents-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function forked() {
  const [client = '', peer] = (await findFreePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const args = ['serve', `--data-dir=${newDirectory()}`, ...urls];
  const child = fork(inject('quorateMain'), args, { execArgv: [], silent: true });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  expect((await Promise.race([once(child, 'message'), exited]))[0]).toBe('ready');
  return { child, client, exited };
}

test('a forked member ignores foreign messages, and stops at "shutdown"', async () => {
  const { child, exited } = await forked();
  child.send({ type: 'status', requestId: 1 });
  child.send('shutdown');
  expect(await exited).toEqual([0, null]);
});

test('a forked member serves until its parent disconnects', async () => {
  const { child, client, exited } = await forked();
  const clerk = await Clerk.connect({ endpoints: client });
  expect((await clerk.increment('n')).value).toBe(1);
  await clerk.close();
  child.disconnect();
  expect(await exited).toEqual([0, null]);
});

test('a member is frozen, thawed and stopped without signals, as on Windows', async () => {
  const command = [process.execPath, inject('quorateMain'), 'serve'];
  const cluster = await ProcessCluster.start({ command, directory: newDirectory(), members: 1 });
  onTestFinished(() => cluster.close());
  const platform = vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  onTestFinished(() => platform.mockRestore());
  const member = cluster.member('m1');
  member.pause();
  await expect(member.status(300)).rejects.toThrow('gave no status');
  member.resume();
  expect(await member.status(30_000)).toMatchObject({ name: 'm1' });
  await member.close();
  expect(member.lastLine()).toContain('closed');
});
