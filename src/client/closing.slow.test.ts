import { execFile } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, inject, onTestFinished, test } from 'vitest';
import { GrpcServer } from './testing/grpc-server.ts';

const DIST = new URL('..', pathToFileURL(inject('quorateMain'))).href;

test('a process survives connections that are closed while they read a response', async () => {
  // A proxy answers like this if it has no member to ask.
  const headers = { ':status': 204, 'content-type': 'application/grpc', 'grpc-status': 14 };
  const server = await GrpcServer.start((stream) => {
    stream.resume().session?.ping(() => stream.destroyed || stream.respond(headers));
  });
  onTestFinished(() => server.close());
  const program = `
    const { Clerk } = await import('${DIST}client/index.js');
    const clerk = await Clerk.connect({ endpoints: '${server.address}', store: 'etcd' });
    const codes = new Set();
    for (let round = 0; round < 300; round++) await clerk.status().catch((e) => codes.add(e.code));
    await clerk.close();
    console.log([...codes].join());`;
  // glibc then overwrites freed memory, so that a later use shows.
  const env = { ...process.env, MALLOC_PERTURB_: '165' };
  const words = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, words, { env });
  expect(stdout).toBe('CONNECTION_LOST\n');
});
