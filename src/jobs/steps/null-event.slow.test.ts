import { expect, test } from 'vitest';
import { queue } from '../../recipes/index.ts';
import { startServer } from '../../server/index.ts';

test('the data null arrives as null, and as undefined only on request', async () => {
  const any = ['http://127.0.0.1:0'];
  const urls = { listenClientUrls: any, listenPeerUrls: any };
  await using server = await startServer({ dataDir: { memory: true }, ...urls });
  const jobs = queue<object, string>(await server.clerk(), 'jobs');
  const stop = new AbortController();
  const working = jobs.work(
    async ({ data }, { waitFor }) => String(await waitFor('end', { timeoutMs: 60_000, ...data })),
    { signal: stop.signal },
  );
  const results: string[] = [];
  for (const options of [{}, { nullAsUndefined: true }]) {
    const { id } = await jobs.add(options);
    await jobs.send(id, 'end', null);
    results.push(await jobs.result(id));
  }
  stop.abort();
  await working;
  expect(results).toEqual(['null', 'undefined']);
});
