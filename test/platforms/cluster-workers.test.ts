import { execFile } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, inject, test } from 'vitest';

test('members in two workers of node:cluster never share a port', async () => {
  const program = fileURLToPath(new URL('cluster-workers.mjs', import.meta.url));
  const server = new URL('../server/index.js', pathToFileURL(inject('quorateMain')));
  const { stdout } = await promisify(execFile)(process.execPath, [program, server.href]);
  const { first, second } = JSON.parse(stdout);
  expect(new Set([first.urls, second.urls].flatMap(Object.values).flat()).size).toBe(4);
  expect(second.codes).toEqual(['EADDRINUSE', 'EADDRINUSE']);
});
