import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

/** Installs from the registry and needs several shells and versions of Node: only CI runs it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    include: ['test/install/{install,readme,git-url,completion}.ts'],
    maxWorkers: 3,
    maxConcurrency: 2,
    // An installation compiles the package, in one of the cases.
    testTimeout: 500_000,
    hookTimeout: 500_000,
  },
});
