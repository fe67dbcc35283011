import { afterEach, describe, expect, test } from 'vitest';
import { type Server, type ServerOptions, startServer } from '../../server/internal.ts';
import { findFreePorts } from '../cluster/index.ts';
import { EXIT } from '../exit.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

const running: Server[] = [];

afterEach(async () => {
  for (const server of running.splice(0)) await server.close();
});

/** A cluster of one; its endpoint. */
async function member(options: Partial<ServerOptions> = {}): Promise<string> {
  const server = await startServer({
    name: 'a',
    dataDir: { memory: true },
    listenClientUrls: ['http://127.0.0.1:0'],
    listenPeerUrls: ['http://127.0.0.1:0'],
    heartbeatIntervalMs: 20,
    electionTimeoutMs: 100,
    ...options,
  });
  running.push(server);
  await server.ready;
  return server.clientUrls[0] ?? '';
}

async function doctor(endpoints: string): Promise<{ code: number; output: string }> {
  const host = new TestHost();
  const code = await run(['doctor', '--endpoints', endpoints], host);
  expect(host.errors).toEqual([]);
  return { code, output: host.output };
}

describe('quorate doctor', () => {
  test('says in one line that all is well', async () => {
    expect(await doctor(await member())).toEqual({
      code: EXIT.ok,
      output: 'All is well: 1 member answers, a leads, feature level 5.\n',
    });
  });

  test('names an endpoint of another cluster, and one where nobody is', async () => {
    const [own, other] = [await member(), await member({ initialClusterToken: 'another' })];
    const [port] = await findFreePorts(1);
    const { code, output } = await doctor(`${own},${other},127.0.0.1:${port}`);
    expect(code).toBe(EXIT.failed);
    const texts = output.split('\n').filter((line) => line.startsWith('The endpoint'));
    expect(texts).toEqual([
      expect.stringMatching(/leads to no member of this cluster: it belongs to another cluster/),
      expect.stringMatching(/^The endpoint 127\.0\.0\.1:\d+ leads to no member.*ECONNREFUSED/),
    ]);
  });

  test('says what it could not examine, because the member refuses this host name', async () => {
    const { code, output } = await doctor(await member({ hostWhitelist: ['db.example'] }));
    expect(code).toBe(EXIT.failed);
    expect(output).toContain('Disk, quota, clock and certificates of a are unknown');
    expect(output).toContain('answers with 421');
  });
});
