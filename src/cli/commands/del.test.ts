import { expect, onTestFinished, test, vi } from 'vitest';
import { Clerk } from '../../client/index.ts';
import { startServer } from '../../server/internal.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

test('del asks a terminal before it deletes all keys, and names the revision before', async () => {
  const any = ['http://127.0.0.1:0'];
  await using server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: any,
    listenPeerUrls: any,
  });
  await using clerk = await Clerk.connect({ endpoints: server.clientUrls });
  const prompts = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => prompts.mockRestore());
  const del = async (words: string[], typed: string | null) => {
    const { revision } = await clerk.put('k', 'v');
    const environment = { QUORATE_ENDPOINTS: server.clientUrls.join() };
    const host = new TestHost({ environment, stdin: typed ?? '' });
    Object.assign(host.stdin, { isTTY: typed !== null });
    const code = await run(['del', ...words], host);
    const isNamed = host.errors.join().startsWith(`revision before: ${revision} `);
    return { code, out: host.output, isNamed, left: await clerk.get('k') };
  };
  const deleted = { code: 0, out: '1\n', isNamed: true, left: null };
  expect(await del(['', '--prefix'], 'no\n')).toEqual({
    code: 1,
    out: '',
    isNamed: false,
    left: 'v',
  });
  expect(await del(['', '--prefix'], 'yes\n')).toEqual(deleted);
  expect(await del(['', '--prefix', '--yes'], 'no\n')).toEqual(deleted);
  expect(await del(['', '--prefix'], null)).toEqual(deleted);
  expect(await del(['a', 'z'], 'no\n')).toEqual(deleted);
  expect(await del(['k'], null)).toEqual({ ...deleted, isNamed: false });
});
