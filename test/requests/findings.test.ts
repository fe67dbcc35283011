import { afterAll, beforeAll, expect, test } from 'vitest';
import { post } from '../../src/gateway/testing/post.ts';
import { type Server, startServer } from '../../src/server/index.ts';

/* Faults that generated requests have found. */

let server: Server;
let url: string;

beforeAll(async () => {
  server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: ['http://127.0.0.1:0'],
    listenPeerUrls: ['http://127.0.0.1:0'],
  });
  await server.ready;
  url = server.clientUrls[0] ?? '';
});

afterAll(() => server.close());

test.each(['Append', 'Follow'])(
  "the dashboard's %s refuses a request without a body",
  async (name) => {
    const headers = { 'content-type': 'application/json' };
    const answer = await post(`${url}/dashboard/api/${name}`, '', { headers });
    expect(answer).toMatchObject({
      status: 400,
      body: { error: 'the request must be a JSON object' },
    });
  },
);
