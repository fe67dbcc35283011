import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('each public call refuses bad input at once, in a small heap, and writes nothing', async () => {
  const program = fileURLToPath(new URL('calls.mjs', import.meta.url));
  const run = promisify(execFile);
  const { stdout } = await run(process.execPath, ['--max-old-space-size=256', program]);
  expect(JSON.parse(stdout)).toEqual({ faults: [], uncovered: [], gone: [] });
});
