import { fileURLToPath } from 'node:url';

/** The `resolve` option of every vitest configuration. It gives fast-check a fixed seed. */
export const SEEDED = {
  alias: [
    {
      find: /^fast-check$/,
      replacement: fileURLToPath(new URL('fast-check.ts', import.meta.url)),
    },
  ],
};
