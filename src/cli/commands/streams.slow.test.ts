import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { GrpcServer } from '../../client/testing/grpc-server.ts';
import { EXIT } from '../exit.ts';
import { quorateCommand } from '../testing/process.ts';

let server: GrpcServer;
beforeAll(async () => {
  server = await GrpcServer.start();
});
afterAll(() => server.close());

/** Runs a client command on these files. */
async function quorateOn(
  files: { readonly stdin?: string; readonly stdout?: string },
  ...args: string[]
): Promise<{ code: number | null; stderr: string }> {
  const fds = [
    openSync(files.stdin ?? '/dev/null', 'r'),
    openSync(files.stdout ?? '/dev/null', 'w'),
  ];
  const [program = '', ...first] = quorateCommand();
  const child = spawn(program, [...first, ...args, '--endpoints', server.address], {
    stdio: [fds[0], fds[1], 'pipe'],
  });
  for (const fd of fds) closeSync(fd);
  const [stderr, [code]] = await Promise.all([text(child.stderr as never), once(child, 'close')]);
  return { code, stderr };
}

it('a value that cannot be read is no empty value', async () => {
  const { code, stderr } = await quorateOn({ stdin: tmpdir() }, 'put', 'k', '-');
  expect(code).toBe(EXIT.usage);
  expect(stderr).toMatch(/^error: standard input is a directory, .* \(not applied\)\n$/);
  expect(server.store.text('k')).toBe(null);
});

it('an answer that cannot be written is no success; a write says that it happened', async () => {
  const full = { stdout: '/dev/full' };
  const written = await quorateOn(full, 'put', 'k', 'v');
  expect(written.code).toBe(EXIT.applied);
  expect(written.stderr).toMatch(/^error: standard output: ENOSPC.* \(applied\)\n$/);
  expect(server.store.text('k')).toBe('v');
  const read = await quorateOn(full, 'get', 'k');
  expect(read.code).toBe(EXIT.failed);
  expect(read.stderr).toMatch(/^error: standard output: ENOSPC/);
});
