import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

/** `npm run test:upgrade`: builds the released commit from the history, so only CI runs it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src for the members that run the current build.
    globalSetup: ['test/global-setup.ts'],
    include: ['test/upgrade/upgrade.ts'],
    hookTimeout: 300_000,
  },
});
