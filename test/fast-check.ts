import fc from '../node_modules/fast-check/lib/fast-check.js';
import { SEED } from '../src/io/testing/variables.ts';

/*
 * Tests import this file as `fast-check` (seeded.ts). It fixes the seed, so every run uses
 * the same inputs. `SEED=n` picks another seed.
 */
fc.configureGlobal({ seed: SEED });

// biome-ignore lint/style/noDefaultExport: as the library has it
export default fc;
