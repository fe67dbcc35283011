import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type Disk, silentLog, systemClock, systemDisk } from '../../io/index.ts';
import { findSaved, saveSomewhere } from './rescue-place.ts';

test('a restart at any step of a rescue learns of the loss', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'quorate-rescue-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  const dataDir = join(parent, 'data');
  const isComplete: Record<string, boolean | undefined> = {};
  const look = async (step: string): Promise<void> => {
    const saved = await findSaved(systemDisk, { dataDir, logFolder: `${dataDir}/wal` });
    isComplete[step] = saved?.isComplete;
  };
  const disk: Disk = {
    ...systemDisk,
    async rename(from, to) {
      await look('written');
      await systemDisk.rename(from, to);
      await look('renamed');
    },
  };
  const io = { disk, clock: systemClock, log: silentLog };
  const path = await saveSomewhere(io, { dataDir, kind: 'rescued', index: 7 }, async (to) => {
    await look('begun');
    writeFileSync(to, 'state');
  });
  await look('ended');
  expect(isComplete).toEqual({ begun: false, written: false, renamed: true, ended: true });
  expect(readdirSync(parent)).toEqual([basename(path)]);
});
