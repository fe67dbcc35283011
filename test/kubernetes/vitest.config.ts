import { defineConfig } from 'vitest/config';
import { SEEDED } from '../seeded.ts';

/** `npm run test:kubernetes` needs `kube-apiserver` and `helm`, so `npm test` omits it. */
// biome-ignore lint/style/noDefaultExport: vitest reads it
export default defineConfig({
  resolve: SEEDED,
  test: {
    globalSetup: ['test/global-setup.ts'],
    include: ['test/kubernetes/{faults,chart}.ts'],
    fileParallelism: false,
    testTimeout: 180_000,
    hookTimeout: 180_000,
  },
});
