import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';

/** Adds the page to the command that test/global-setup.ts compiled. */
export function setup(project: TestProject): void {
  const dist = join(project.getProvidedContext().quorateMain, '..', '..');
  execFileSync(process.execPath, ['scripts/build-page.js', dist], { stdio: 'inherit' });
}
