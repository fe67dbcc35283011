import { realpathSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect } from 'vitest';

/** Windows keeps rights in access lists. Of a mode, it keeps only whether the owner may write. */
export const HAS_MODES: boolean = process.platform !== 'win32';

/** Expects the permission bits, as far as this system shows them. */
export function expectMode(path: string, mode: number): void {
  const onWindows = mode & 0o200 ? 0o666 : 0o444;
  const found = statSync(path).mode & (HAS_MODES ? 0o777 : 0o666);
  expect(found.toString(8), `the mode of ${path}`).toBe((HAS_MODES ? mode : onWindows).toString(8));
}

/**
 * The temporary directory as a member reports it. macOS has it behind a link, and Windows may give
 * it a short name such as `RUNNER~1`, which only the native function resolves.
 */
export function realTmpdir(): string {
  return realpathSync.native(tmpdir());
}
