import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** A directory for timeline pages, which is removed after the test. */
export function pageDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'quorate-pages-'));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}
