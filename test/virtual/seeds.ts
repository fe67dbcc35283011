import { relative } from 'node:path';
import { expect, test } from 'vitest';

const { QUORATE_TEST_SCALE: SCALE } = process.env;

/** `QUORATE_TEST_SCALE=full`, or `wide`: all scenarios, and those of the lab's full length. */
export const FULL = SCALE === 'full' || SCALE === 'wide';

/** Runs one seed in this many, and at least one. */
const SEEDS_SHARE = { full: 1, wide: 5 }[SCALE ?? ''] ?? 20;

/** Real time a test may take for each of its seeds. CI runs it at a low priority. */
const LIMIT_MS_PER_SEED = 600_000;

/**
 * Runs a test on seeds 1 … `count`, or on the first share of them, and prints how to replay a
 * failure. `SEED=n` runs only seed n. `SEEDS=n` runs seeds 1 … n.
 */
export function onSeeds(
  title: string,
  count: number,
  run: (seed: number) => void | Promise<void>,
): void {
  const seeds = chosenSeeds(count);
  test(title, { timeout: seeds.length * LIMIT_MS_PER_SEED }, async () => {
    for (const seed of seeds) {
      try {
        await run(seed);
      } catch (cause) {
        throw new Error(`seed ${seed} failed: ${replay(title, seed)}\n${String(cause)}`, { cause });
      }
    }
  });
}

function chosenSeeds(count: number): number[] {
  const { SEED: only, SEEDS: first } = process.env;
  if (only !== undefined) return [positive('SEED', only)];
  const share = Math.ceil(count / SEEDS_SHARE);
  const last = first === undefined ? share : positive('SEEDS', first);
  return Array.from({ length: last }, (_, i) => i + 1);
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= 1) return value;
  throw new Error(`${name}: expected a positive whole number, got '${text}'`);
}

function replay(title: string, seed: number): string {
  const file = relative(process.cwd(), expect.getState().testPath ?? '');
  const [name] = title.split(':');
  return `SEED=${seed} npx vitest run ${file} -t '${name}:'`;
}
