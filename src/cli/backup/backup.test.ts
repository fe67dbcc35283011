import { readdirSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { backUp, oneMember, scratch } from '../../backup/testing/rig.ts';
import { quorateAt } from '../data/testing/cluster.ts';
import { readCredentials, readKeys } from './key-files.ts';

test('a deleted prefix returns from the archive after compaction; other writes stay', async () => {
  const { clerk, endpoints } = await oneMember();
  const archive = scratch();
  await backUp({ archive, endpoints });
  const keys = Array.from({ length: 300 }, (_, at) => `config/${at}`);
  await Promise.all(keys.map((key) => clerk.put(key, key)));
  const { revision } = await clerk.put('config/lock', '', { ttlMs: 600_000 });
  await clerk.delete({ prefix: 'config/' });
  await clerk.put('config/new', 'stays');
  await clerk.compact((await clerk.put('other', 'stays')).revision);
  await backUp({ archive, endpoints });
  const line = `undo config/ --prefix --revision ${revision} --yes`;
  expect((await quorateAt(endpoints.join(), line)).err).toContain('compacted');
  expect(await quorateAt(endpoints.join(), `${line} --from ${archive}`)).toMatchObject({
    code: 0,
    err: '',
  });
  expect(await Promise.all(keys.map((key) => clerk.get(key)))).toEqual(keys);
  expect(await clerk.getMany(['config/lock', 'config/new', 'other'])).toEqual([
    null,
    'stays',
    'stays',
  ]);
});

test('wrong input gets one line, and writes nothing', async () => {
  const { endpoints } = await oneMember();
  const empty = scratch();
  for (const [words, code, said] of [
    [`run ${empty} --keep 6m`, 2, 'from 1h on'],
    [`run ${empty} --recipient age1x`, 2, 'recipient 1 is not'],
    [`run ${empty} --recipients-file ${saved('# none\n')}`, 2, 'holds no key'],
    [`run ${saved('')}`, 1, 'ENOTDIR'],
    ['status s3:/bucket', 2, 'not a directory or'],
    [`status s3://bucket --s3-endpoint ${endpoints}`, 2, 'needs credentials'],
    [`verify ${empty}`, 1, 'holds no backup'],
    [`snapshot ${empty} ${empty}/out --at noon`, 2, 'is not a time'],
  ] as const) {
    const err = expect.stringMatching(new RegExp(`^.*${said}.*$`));
    expect(await quorateAt(endpoints.join(), `backup ${words}`)).toEqual({ code, out: '', err });
  }
  expect(readdirSync(empty)).toEqual([]);
});

function saved(content: string | Uint8Array): string {
  const path = `${scratch()}/file`;
  writeFileSync(path, content);
  return path;
}

test.each<[string, (text: string) => string | Uint8Array]>([
  ['plain', (text) => text],
  ['by Notepad', (text) => `\ufeff${text.replaceAll('\n', ' \r\n\r\n')}`],
  ['by PowerShell', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
])('keys and credentials are read when saved %s', async (_, save) => {
  const keys = saved(save('# ours\nPublic key: age1a\n"age1b" # Bob\n'));
  expect(await readKeys([keys], 'recipient')).toEqual(['age1a', 'age1b']);
  await expect(readKeys([keys], 'identity')).rejects.toThrow(/line \d: is not a secret key/);
  for (const text of [
    '[default]\naws_access_key_id = x\n[p]\naws_access_key_id = i\naws_secret_access_key = s/#=\n',
    'export AWS_ACCESS_KEY_ID="i" # ours\nAWS_SECRET_ACCESS_KEY=\'s/#=\'',
  ]) {
    expect(await readCredentials(saved(save(text)), 'p')).toEqual({
      accessKeyId: 'i',
      secretAccessKey: 's/#=',
    });
  }
  const twice = saved(save('aws_access_key_id = a\naws_access_key_id = b'));
  await expect(readCredentials(twice, 'p')).rejects.toThrow('sets aws_access_key_id again');
});
