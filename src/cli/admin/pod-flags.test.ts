import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { firstRootHash } from '../../server/access/root-password.ts';
import { reasonToSkip } from './restore-once.ts';

function scratch(): string {
  const root = mkdtempSync(join(tmpdir(), 'quorate-pod-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  return root;
}

test('--once restores a founder until it has had data, and never after that', async () => {
  const root = scratch();
  const [mark, data] = [join(root, 'mark'), join(root, 'data')];
  const reason = (name: string) =>
    reasonToSkip(mark, {
      name,
      'data-dir': data,
      'initial-cluster': [{ name: 'a', peerUrls: [] }],
    });
  expect(await reason('later')).toContain('does not list');
  for (const name of ['wal', 'RESTORING']) mkdirSync(join(data, name), { recursive: true });
  expect([await reason('a'), existsSync(mark)]).toEqual([null, false]);
  rmSync(join(data, 'RESTORING'), { recursive: true });
  expect(await reason('a')).toContain('holds data');
  rmSync(data, { recursive: true });
  expect(await reason('a')).toBe(`${mark} exists`);
});

test.each(['\n', 'two\nlines', 'x'.repeat(73)])('%j is no first password', async (text) => {
  const initialRootPasswordFile = join(scratch(), 'password');
  writeFileSync(initialRootPasswordFile, text);
  await expect(firstRootHash({ initialRootPasswordFile })).rejects.toThrow(
    'one line of 1 to 72 bytes',
  );
});
