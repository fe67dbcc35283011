import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

/** `npm run test:backup`. It needs `weed` (SeaweedFS) and `rclone` in the PATH. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    globalSetup: ['test/global-setup.ts'],
    include: ['test/backup/{buckets,damage,faults,kills,manual}.ts'],
    testTimeout: 180_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    // These tests mostly wait for marks and elections.
    maxWorkers: 3,
    experimental: { fsModuleCache: true },
  },
});
