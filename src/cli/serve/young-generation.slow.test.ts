import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, inject, test } from 'vitest';

/**
 * The median size of the young generation in a process whose objects often survive a collection.
 * V8 exceeds the capacity for moments, so the largest size would say little.
 */
async function youngMib(flags: string[]): Promise<number> {
  const file = pathToFileURL(join(dirname(inject('quorateMain')), 'serve/young-generation.js'));
  const source = `
    import { getHeapSpaceStatistics } from 'node:v8';
    (await import(${JSON.stringify(file.href)})).limitYoungGeneration();
    const kept = [];
    const sizes = [];
    for (let n = 0; n < 400_000; n++) {
      kept[n % 20_000] = Array(100).fill(n);
      if (n % 200 > 0) continue;
      await new Promise(setImmediate);
      const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');
      sizes.push(young.space_size);
    }
    console.log(sizes.sort((a, b) => a - b)[sizes.length >> 1] / 2 ** 20);`;
  const args = [...flags, '--input-type=module', '-e', source];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env: {} });
  expect(stderr).toBe('');
  return Number(stdout);
}

test('the young generation stays small, unless a flag sets its size', async () => {
  expect(await youngMib([])).toBeLessThan(24);
  expect(await youngMib(['--max-semi-space-size=32'])).toBeGreaterThan(24);
});
