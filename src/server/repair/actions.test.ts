import { existsSync, writeFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { silentLog, systemDisk } from '../../io/index.ts';
import { directoryWith } from '../../io/testing/files.ts';
import { DUAL_STACK_FILE, STAGING_FOLDER } from '../base/directory-entries.ts';
import * as recovery from '../recovery/recover.ts';
import * as snapshots from '../snapshots/restore.ts';
import { stage } from './actions.ts';

test.each([
  [['wal/1.wal'], false],
  [['wal/1.wal', DUAL_STACK_FILE], true],
  [[], true],
])('a restore opens IPv6 unless the member had only IPv4: %j', async (files, hasIpv6) => {
  const dataDir = directoryWith(...files);
  const marker = `${dataDir}/${STAGING_FOLDER}/${DUAL_STACK_FILE}`;
  using _restore = vi.spyOn(snapshots, 'restoreMember').mockImplementation(async () => {
    writeFileSync(marker, '');
    return {} as never;
  });
  const opened = { survivor: { revision: 1 }, recover() {}, close() {} };
  using _open = vi.spyOn(recovery, 'openSurvivor').mockResolvedValue(opened as never);
  const { signal } = new AbortController();
  const how = { file: 'any', name: 'a', signal, options: {}, revisionBump: 0, formerNames: [] };
  await stage({ disk: systemDisk, log: silentLog, dataDir }, how);
  expect(existsSync(marker)).toBe(hasIpv6);
});
