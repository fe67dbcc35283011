import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { fencedFile } from './fenced-file.ts';

test('a fenced file on NFS is refused', async () => {
  const directory = await files.mkdtemp(join(tmpdir(), 'quorate-fence-'));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    await files.rm(directory, { recursive: true });
  });
  const remote = { ...(await files.statfs(directory)), type: 0x6969 };
  vi.spyOn(files, 'statfs').mockResolvedValue(remote);
  syncBuiltinESMExports();
  await expect(fencedFile(join(directory, 'file'), 1)).rejects.toThrow('is on a network share');
  expect(await files.readdir(directory)).toEqual([]);
});
