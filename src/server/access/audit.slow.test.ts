import { existsSync, rmSync, symlinkSync } from 'node:fs';
import { expect, test } from 'vitest';
import { auditRig, login } from './testing/audit-rig.ts';

// This needs Linux, for its device that is always full.
test('a full disk costs one warning and bounded memory, and lost records are counted', async () => {
  const { file, open, troubles, users } = auditRig();
  symlinkSync('/dev/full', file);
  const audit = await open();
  // More than fits into the buffer of 1 MiB.
  const name = 'x'.repeat(900);
  for (let i = 0; i < 2_000; i++) audit.record(login(name));
  await expect.poll(() => troubles).toEqual([expect.stringMatching(/^the audit log cannot be/)]);
  rmSync(file);
  await expect.poll(() => existsSync(file) && users().length > 900).toBe(true);
  await expect.poll(() => troubles.at(-1)).toBe('the audit log is written again');
  audit.record(login('after'));
  await expect.poll(() => users().at(-1)).toBe('after');
  const lost = users().find((each) => typeof each === 'number');
  expect(users().filter((each) => each === name).length + Number(lost)).toBe(2_000);
  expect(troubles.length).toBe(2);
});
