import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../lib/index.ts';
import { absolutePath, realPath } from './index.ts';
import { realTmpdir } from './testing/files.ts';
import { respelled } from './testing/spelling.ts';

let root: string;

beforeAll(() => {
  root = mkdtempSync(join(realTmpdir(), 'quorate-path-'));
  mkdirSync(join(root, 'a', 'b', 'c'), { recursive: true });
  mkdirSync(join(root, 'd'));
  symlinkSync('a/b', join(root, 'link'), 'junction');
  symlinkSync(join(root, 'd'), join(root, 'a', 'b', 'd'), 'junction');
  symlinkSync('..', join(root, 'a', 'up'), 'junction');
});

afterAll(() => rmSync(root, { recursive: true }));

test('a real path is where the operating system goes, links and dots included', async () => {
  const name = fc.constantFrom('a', 'b', 'c', 'd', 'link', 'up', '.', '..', '');
  await fc.assert(
    fc.asyncProperty(fc.array(name, { maxLength: 8 }), async (names) => {
      const path = [root, ...names].join('/');
      let expected: string;
      try {
        expected = realpathSync.native(path);
      } catch {
        return;
      }
      expect(await realPath(path)).toBe(expected);
    }),
    { numRuns: 300 },
  );
});

test('all spellings of a directory have one real path, also before it is made', async () => {
  const prng = new Prng(1);
  for (const path of [join(root, 'a', 'b'), join(root, 'd', 'new', 'one')]) {
    for (let round = 0; round < 100; round++) {
      expect(await realPath(respelled(path, prng))).toBe(path);
    }
  }
  expect(await realPath(join(root, 'link', 'new'))).toBe(join(root, 'a', 'b', 'new'));
});

test('a relative path means the working directory of now', async () => {
  expect(absolutePath('x')).toBe(join(process.cwd(), 'x'));
  expect(absolutePath('/x/../y')).toBe('/x/../y');
  expect(await realPath('./x/')).toBe(join(realpathSync.native(process.cwd()), 'x'));
});
