import { expect, test, vi } from 'vitest';
import { startServer } from '../server.ts';
import { meantOptions } from './meant-options.ts';
import type { ServerOptions } from './options.ts';

test('startServer names unknown options in a warning, and starts', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const any = ['http://127.0.0.1:0'];
  const options: ServerOptions = {
    dataDir: { memory: true },
    listenClientUrls: any,
    listenPeerUrls: any,
  };
  const server = await startServer({ ...options, electionTimeout: 700 } as ServerOptions);
  await server.close();
  const said =
    'unknown option "electionTimeout" (did you mean "electionTimeoutMs"?); it is ignored';
  expect(warn.mock.calls.map(([text]) => text)).toEqual([`startServer: ${said}`]);
  warn.mockRestore();
});

test('text from the environment is taken as meant', () => {
  const given = {
    join: 'http://a:1, http://b:1',
    snapshotCount: '50',
    truncateDamagedLog: 'false',
  };
  expect(meantOptions({ ...given, clientTls: { clientCertAuth: 'true' } } as never)).toEqual({
    join: ['http://a:1', 'http://b:1'],
    snapshotCount: 50,
    truncateDamagedLog: false,
    clientTls: { clientCertAuth: true },
  });
});

test.each([
  [{ members: {} }, 'unknown option "members" (did you mean "initialCluster"?)'],
  [{ initalCluster: [] }, 'unknown option "initalCluster"'],
  [{ clientTls: { ca: 'ca.pem' } }, 'unknown option "ca"'],
  [{ clientTls: true }, 'clientTls: expected an object'],
  [{ initialCluster: 'a=http://127.0.0.1:1' }, 'initialCluster: expected [{ name, peerUrls'],
  [{ dataDir: { path: 'data' } }, 'dataDir: expected a path'],
  [{ listenClientUrls: [2379] }, 'listenClientUrls[0]: expected a string, got 2379'],
  [{ listenClientUrls: 2379 }, 'listenClientUrls: expected a list of strings'],
  [{ electionTimeoutMs: '1s' }, 'electionTimeoutMs: expected a number'],
  [{ dashboard: 'off' }, 'dashboard: expected true or false'],
])('%j is refused', (options, said) => {
  expect(() => meantOptions(options as never)).toThrow(said);
});
