import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run } from '../../src/cli/program.ts';
import { TestHost } from '../../src/cli/testing/host.ts';
import { type Server, startServer } from '../../src/server/index.ts';
import { type Surface, surfaceOf } from './surface.ts';

/*
 * The public interface of the released build 9c962d3 must still exist and mean the same. This build
 * may add to it. A change that fails here breaks somebody's script, so keep the old name or default
 * beside the new one.
 */

const GOLDEN = new URL('golden/interface.json', import.meta.url);
/** Run with `GOLDEN=write` in a release's source to record its interface. */
const isWriting = process.env['GOLDEN'] === 'write';
const ANY = ['http://127.0.0.1:0'];

/** Places where the released build differed from etcd, but etcd's clients need etcd's way. */
const AS_ETCD: Partial<{ readonly [Part in keyof Surface]: Readonly<Record<string, unknown>> }> = {
  routes: { '/v3/maintenance/hash': '/etcdserverpb.Maintenance/Hash' },
};

let server: Server;
let present: Surface;
let released: Surface;

beforeAll(async () => {
  const memory = { dataDir: { memory: true } } as const;
  server = await startServer({ ...memory, listenClientUrls: ANY, listenPeerUrls: ANY });
  await server.ready;
  present = await surfaceOf(server.clientUrls[0] ?? '');
  if (isWriting) writeFileSync(GOLDEN, oneLineEach(present));
  released = JSON.parse(readFileSync(GOLDEN, 'utf8'));
});

afterAll(() => server.close());

/** JSON with a line for each entry of each part. */
function oneLineEach(surface: Surface): string {
  const parts = Object.entries(surface).map(([part, entries]) => {
    const lines = Object.entries(entries).map(
      ([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`,
    );
    return `${JSON.stringify(part)}: {\n${lines.join(',\n')}\n}`;
  });
  return `{\n${parts.join(',\n')}\n}\n`;
}

describe('everything of the released build is there and means the same:', () => {
  test('commands, their flags, and defaults that are one word', () => {
    for (const [command, flags] of Object.entries(released.commands)) {
      const now = present.commands[command] ?? {};
      expect(Object.keys(now), command).toEqual(expect.arrayContaining(Object.keys(flags)));
      const defaults = Object.entries(flags).filter(([, value]) => value !== null);
      expect(now, command).toMatchObject(Object.fromEntries(defaults));
    }
  });

  test.each([
    ['variables of `quorate serve`', 'variables'],
    ['error codes, with number, outcome, retry and status', 'errors'],
    ['paths of the JSON gateway', 'routes'],
    ['pages', 'pages'],
    ['metrics, with type and labels', 'metrics'],
    ['gRPC methods', 'methods'],
    ['messages of quorate.v1, with their fields', 'messages'],
  ] as const)('%s', (_, part) => {
    expect(Object.keys(released[part]).length).toBeGreaterThan(0);
    expect(present[part]).toMatchObject({ ...released[part], ...AS_ETCD[part] });
  });

  test.each(['QUORATE_ENDPOINTS', 'ETCDCTL_ENDPOINTS'])('%s', async (variable) => {
    const host = new TestHost({ environment: { [variable]: server.clientUrls[0] ?? '' } });
    expect(await run(['put', 'key', 'value'], host)).toBe(0);
  });

  test.each(['CACERT', 'CERT', 'KEY'].flatMap((end) => [`QUORATE_${end}`, `ETCDCTL_${end}`]))(
    '%s',
    async (variable) => {
      const environment = { QUORATE_ENDPOINTS: 'https://127.0.0.1:1', [variable]: '/no/such/file' };
      const host = new TestHost({ environment });
      expect(await run(['get', 'key'], host)).toBe(2);
      expect(host.errors.join()).toContain('/no/such/file');
    },
  );
});
