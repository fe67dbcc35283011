import fc from '../node_modules/fast-check/lib/fast-check.js';

/*
 * Tests import this file as `fast-check` (seeded.ts). It fixes the seed, so every run uses
 * the same inputs. `FC_SEED=n` picks another seed.
 */
fc.configureGlobal({ seed: Number(process.env['FC_SEED'] ?? 1) });

// biome-ignore lint/style/noDefaultExport: as the library has it
export default fc;
