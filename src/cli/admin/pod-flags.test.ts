import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { firstRootHash } from '../../server/access/root-password.ts';
import { RestoreMark } from './restore-once.ts';

function scratch(): string {
  const root = mkdtempSync(join(tmpdir(), 'quorate-pod-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  return root;
}

function pod() {
  const root = scratch();
  const [path, data, file] = [join(root, 'mark'), join(root, 'data'), join(root, 'snapshot')];
  writeFileSync(file, 'first');
  const mark = new RestoreMark(path);
  const settings = { 'data-dir': data, 'initial-cluster': [{ name: 'a', peerUrls: [] }] };
  return { path, data, file, mark, begin: (name = 'a') => mark.begin(file, { ...settings, name }) };
}

test('--once restores a founder until that has succeeded, and never after that', async () => {
  const { path, data, file, begin } = pod();
  expect(await begin('later')).toContain('does not list');
  for (const name of ['wal', 'RESTORING']) mkdirSync(join(data, name), { recursive: true });
  expect([await begin(), existsSync(path)]).toEqual([null, false]);
  for (const gone of [join(data, 'RESTORING'), data, file]) {
    rmSync(gone, { recursive: true });
    expect(await begin()).toBe(`${path} exists`);
  }
});

test('--once fails over other data, and leaves no mark', async () => {
  const { data, mark, begin } = pod();
  await begin().then(() => mark.abandon());
  mkdirSync(join(data, 'wal'), { recursive: true });
  await expect(begin()).rejects.toThrow('holds other data');
  rmSync(data, { recursive: true });
  expect(await begin()).toBeNull();
});

test('--once fails at the mark of another snapshot, and accepts one of 0.3.0', async () => {
  const { path, file, mark, begin } = pod();
  await begin().then(() => mark.finish());
  writeFileSync(file, 'other');
  await expect(begin()).rejects.toThrow('another snapshot');
  writeFileSync(path, '');
  expect(await begin()).toBe(`${path} exists`);
});

test.each(['\n', 'two\nlines', 'x'.repeat(73)])('%j is no first password', async (text) => {
  const initialRootPasswordFile = join(scratch(), 'password');
  writeFileSync(initialRootPasswordFile, text);
  await expect(firstRootHash({ initialRootPasswordFile })).rejects.toThrow(
    'one line of 1 to 72 bytes',
  );
});
