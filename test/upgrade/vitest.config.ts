import { defineConfig } from 'vitest/config';
import { RELEASES, type Release } from '../released/releases.ts';
import { SEEDED } from '../seeded.ts';

/** `npm run test:upgrade`: builds the released commits from the history, so only CI runs it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    // Compiles src for the members that run the current build.
    globalSetup: ['test/global-setup.ts'],
    // The releases run side by side, because their clusters often wait for restarts and elections.
    maxWorkers: 3,
    projects: RELEASES.map((release) => ({
      resolve: SEEDED,
      test: {
        name: release.commit,
        provide: { release },
        include: ['test/upgrade/upgrade.ts'],
        hookTimeout: 300_000,
      },
    })),
  },
});

declare module 'vitest' {
  export interface ProvidedContext {
    /** The release that a project upgrades from. */
    release: Release;
  }
}
