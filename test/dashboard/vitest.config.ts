import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

/** `npm run test:dashboard`: needs Chromium, so only CI runs it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    globalSetup: ['test/global-setup.ts', 'test/dashboard/setup.ts'],
    include: ['test/dashboard/{cluster,access,data,demo}.ts'],
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000, interval: 100 } },
    maxWorkers: 2,
  },
});
