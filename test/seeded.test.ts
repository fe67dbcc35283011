import { existsSync, readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { SEEDED } from './seeded.ts';

const configurations = ['..', ...readdirSync(new URL('.', import.meta.url))]
  .map((folder) => fileURLToPath(new URL(`${folder}/vitest.config.ts`, import.meta.url)))
  .filter(existsSync);

test('property tests draw the same inputs in every run', () => {
  expect(fc.sample(fc.nat(), 5)).toEqual(fc.sample(fc.nat(), 5));
});

test('every configuration of vitest fixes that seed', async () => {
  expect(configurations.length).toBeGreaterThan(1);
  for (const path of configurations) {
    expect((await import(path)).default.resolve, path).toBe(SEEDED);
  }
});
