import { execFile } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, inject, test } from 'vitest';

const DIST = new URL('..', pathToFileURL(inject('quorateMain'))).href;
const SHARED = ['api', 'client', 'io', 'lib'];

/** The package's modules that a new process loads for a clerk, as paths below `dist`. */
async function loadedFor(store: string): Promise<string[]> {
  // A clerk without a session name connects only for its first call.
  const program = `
    import { Session } from 'node:inspector';
    const { Clerk } = await import('${DIST}client/index.js');
    const clerk = await Clerk.connect({ endpoints: '127.0.0.1:1', store: '${store}' });
    await clerk.close();
    const session = new Session();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => console.log(params.url));
    session.post('Debugger.enable');`;
  const words = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, words);
  return stdout.split('\n').flatMap((url) => (url.startsWith(DIST) ? url.slice(DIST.length) : []));
}

function foldersOf(paths: readonly string[]): string[] {
  return [...new Set(paths.map((path) => path.slice(0, path.indexOf('/'))))].sort();
}

test("a plain clerk loads no server module, and of etcd's messages only those of Auth", async () => {
  const loaded = await loadedFor('quorate');
  expect(foldersOf(loaded)).toEqual(SHARED);
  const ofEtcd = loaded.filter((path) => path.includes('etcd/'));
  expect(ofEtcd.sort()).toEqual(['api/etcd/auth.js', 'api/etcd/common.js']);
});

test('a clerk on etcd loads no server module', async () => {
  const loaded = await loadedFor('etcd');
  expect(foldersOf(loaded)).toEqual(SHARED);
  expect(loaded).toContain('api/etcd/kv.js');
});
