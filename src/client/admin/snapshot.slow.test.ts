import { createHash } from 'node:crypto';
import http from 'node:http';
import { setImmediate as turn } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { run } from '../../cli/program.ts';
import { TestHost } from '../../cli/testing/host.ts';
import { type Server, SnapshotCheck, startServer } from '../../server/index.ts';
import { Clerk } from '../clerk.ts';
import { fetchSnapshot } from './snapshot.ts';

const KEYS = 8;
const VALUE_BYTES = 1024 * 1024;

let server: Server;
let url: string;

beforeAll(async () => {
  server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: ['http://127.0.0.1:0'],
    listenPeerUrls: ['http://127.0.0.1:0'],
  });
  await server.ready;
  [url = ''] = server.clientUrls;
  const clerk = await Clerk.connect({ endpoints: url });
  for (let n = 0; n < KEYS; n++) await clerk.put(`k${n}`, Buffer.alloc(VALUE_BYTES, n));
  await clerk.close();
});
afterAll(() => server.close());

/** A slow reader, which lets the buffers fill before it takes the next piece. */
async function dawdle(): Promise<void> {
  for (let n = 0; n < 20; n++) await turn();
}

describe('a snapshot of 8 MiB that is read more slowly than it comes is whole', () => {
  it('through fetchSnapshot', async () => {
    const check = new SnapshotCheck();
    for await (const { data } of fetchSnapshot({ endpoints: url })) {
      check.push(data);
      await dawdle();
    }
    expect(check.finish().keys).toBe(KEYS);
  });

  it('through the command line', async () => {
    const host = new (class extends TestHost {
      override async out(data: string | Uint8Array): Promise<boolean> {
        await dawdle();
        return await super.out(data);
      }
    })();
    expect(await run(['snapshot', 'save', '-', '--endpoints', url], host)).toBe(0);
    const check = new SnapshotCheck();
    check.push(host.outputBytes);
    expect(check.finish().keys).toBe(KEYS);
  });

  it('through the JSON gateway, as the file of etcd and its SHA-256', async () => {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const path = `${url}/v3/maintenance/snapshot`;
      http.request(path, { method: 'POST' }, resolve).on('error', reject).end('{}');
    });
    const pieces: Buffer[] = [];
    for await (const piece of response) {
      pieces.push(piece as Buffer);
      await dawdle();
    }
    const blobs = Buffer.concat(pieces)
      .toString()
      .trimEnd()
      .split('\n')
      .map((line) => Buffer.from(JSON.parse(line).result.blob, 'base64'));
    const sha256 = blobs.pop();
    const file = Buffer.concat(blobs);
    expect(file.length).toBeGreaterThan(KEYS * VALUE_BYTES);
    expect(createHash('sha256').update(file).digest()).toEqual(sha256);
  });
});
