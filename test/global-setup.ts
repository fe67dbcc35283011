import { copyFileSync, cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { compile } from './compile.ts';

const ROOT = new URL('..', import.meta.url).pathname;

/**
 * Compiles `src` once before all tests. Real processes then run the current code on every supported
 * Node, even on a fresh clone. `npm run verify` checks the types.
 */
export function setup(project: TestProject): void {
  const cache = join(ROOT, 'node_modules', '.cache', 'quorate-test');
  mkdirSync(cache, { recursive: true });
  copyFileSync(join(ROOT, 'package.json'), join(cache, 'package.json'));
  compile({ root: ROOT, outDir: join(cache, 'dist') });
  cpSync(join(ROOT, 'proto'), join(cache, 'proto'), { recursive: true });
  project.provide('quorateMain', join(cache, 'dist', 'cli', 'main.js'));
}

declare module 'vitest' {
  export interface ProvidedContext {
    /** Path of the compiled command, to be run with Node. */
    quorateMain: string;
  }
}
