import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { API_LIMITS } from '../../api/index.ts';
import { changeQuota } from '../../client/index.ts';
import { once, queue } from '../../recipes/index.ts';
import { TestHost } from '../testing/host.ts';
import { currentEntries } from './current.ts';
import { openCluster } from './testing/cluster.ts';

const has = (words: string) => expect.stringContaining(words);

/** A `.env` file whose names are 1000, 1001, and so on. */
function numbered(length: number, value = 'v'): string {
  return Array.from({ length }, (_, n) => `${1_000 + n}=${value}\n`).join('');
}

test('a file carries any bytes, the longest key and the largest value elsewhere', async () => {
  const [from, to] = [await openCluster(), await openCluster()];
  const directory = await mkdtemp(`${tmpdir()}/quorate-export-`);
  onTestFinished(() => rm(directory, { recursive: true }));
  await from.clerk.put(Uint8Array.of(0, 0xff), Uint8Array.of(0xc3));
  await from.clerk.put('k'.repeat(API_LIMITS.keyBytesMax), '');
  await from.clerk.put('v', 'x'.repeat(API_LIMITS.requestBytesMax - 1));
  const refused = await from.quorate(`export '' ${directory}/a.yaml`);
  expect([refused.err, await readdir(directory)]).toEqual([has('use --format jsonl'), []]);
  const path = `${directory}/a.jsonl`;
  expect((await from.quorate(`export '' ${path}`)).out).toBe('Exported 3 keys at revision 4.\n');
  expect((await from.quorate(`export '' ${path}`)).err).toContain('--force');
  expect((await from.quorate(`export '' ${path}.gz`)).err).toContain('does not compress');
  expect(await to.quorate(`import ${path}`)).toMatchObject({ code: 0, err: '' });
  const rowsOf = async ({ quorate }: typeof to) =>
    (await quorate("export ''")).out.split('\n').slice(1);
  expect(await rowsOf(to)).toEqual(await rowsOf(from));
  expect((await to.quorate(`import ${path}`)).out).toContain('left 3 keys unchanged');
});

test('a dry run and a file with a late fault write nothing', async () => {
  const { member, clerk, quorate } = await openCluster();
  await Promise.all(['c/a', 'c/b'].map((key) => clerk.put(key, '1')));
  const line = 'import - c/ --format env';
  expect((await quorate(`${line} --dry-run`, 'a=1\nb=2\nc=3')).out).toBe(
    'update   c/b  1 -> 2\ncreate   c/c  3\n' +
      'Would create 1 key, update 1 key, and leave 1 key unchanged.\n',
  );
  for (const last of ['oops', '1000=again', `1100x=${'x'.repeat(API_LIMITS.requestBytesMax)}`]) {
    const { err } = await quorate(line, numbered(300) + last);
    expect(err).toMatch(/line 301.*nothing was written/);
  }
  expect((await quorate('import - c --format env', 'a=1')).err).toContain("as in 'c/'");
  const exported = (await quorate('export c/')).out;
  expect((await quorate('import - d', exported)).err).toContain('needs a separator');
  expect(member.server.status().revision).toBe(3);
  await clerk.put('c/A', "it's $5");
  expect((await quorate('export c/ --format env')).err).toContain('A needs escapes');
});

test('the output of get -w json comes back, and that of similar commands is refused', async () => {
  const { clerk, quorate } = await openCluster();
  await clerk.put('user', 'test');
  await clerk.put('uses', 'lock', { ttlMs: 600_000 });
  const piped = async (flags: string) =>
    await quorate('import - c/ --format json', (await quorate(`get u --prefix ${flags}`)).out);
  expect((await piped('-w json-text')).err).toContain('as with -w json-text');
  const keysOnly = '{"kvs":[{"key":"dXNlcg==","create_revision":2}]}';
  expect((await quorate('import -', keysOnly)).err).toContain('as with --keys-only');
  const limited = keysOnly.replace(']', '],"more":true');
  expect((await quorate('import -', limited)).err).toContain('made with a limit');
  expect(await piped('-w json')).toMatchObject({ code: 0, err: has('skipped 1 key') });
  expect((await quorate('get c/ --prefix')).out).toBe('c/user\ntest\n');
});

test('a second import finishes one that stopped', async () => {
  const { member, quorate } = await openCluster();
  const limit = (limitBytes: number | null) =>
    changeQuota({ endpoints: member.url }, { prefix: Buffer.from('c/'), limitBytes });
  const run = () => quorate('import - c/ --format env', numbered(400));
  await limit(1_000);
  expect(await run()).toEqual({ code: 5, out: has('Created 128 keys'), err: has('again') });
  await limit(null);
  expect(await run()).toEqual({ code: 0, out: has('Created 272 keys'), err: '' });
});

test('keys with a lease travel unless they are left out, and still expire', async () => {
  const { clerk, quorate } = await openCluster();
  await quorate('put a/k v --ttl 2d');
  expect((await quorate('export a/ --without-ttl')).err).toContain('skipped 1 key');
  expect((await quorate('export a/ --format yaml')).err).toContain('add --without-ttl');
  expect((await quorate('export a/ --format yaml --without-ttl')).code).toBe(0);
  await quorate('import - b/', (await quorate('export a/ --with-ttl')).out);
  expect(Number(await clerk.ttl('b/k')) / 86_400_000).toBeCloseTo(2, 0);
  await quorate('import - b/ --format env', 'k=v');
  expect(await clerk.ttl('b/k')).toBe(Infinity);
});

test("the manual's rename keeps expiring keys, but no locks", async () => {
  const { clerk, quorate } = await openCluster();
  const deposit = (prefix: string) =>
    once(clerk.within(prefix), 'deposit', ({ tx }) => tx.increment('balance'));
  const stop = new AbortController();
  const jobs = queue(clerk.within('old/'), 'q');
  await Promise.all([deposit('old/'), clerk.put('old/login', '', { ttlMs: 600_000 })]);
  await jobs.add(1, { id: 'a' });
  await jobs.work(() => stop.abort(), { signal: stop.signal });
  await clerk.within('old/').lock('locks/stock');
  const page = await readFile(new URL('../../../docs/reference/CLI.md', import.meta.url), 'utf8');
  const line =
    /^quorate (export old.*) \| quorate (import.*) && quorate (del.*)$/m.exec(page) ?? [];
  const exported = await quorate(String(line[1]));
  expect(exported.err).toContain('skipped 1 key of a lock');
  expect((await quorate(String(line[2]), exported.out)).code).toBe(0);
  expect((await quorate(String(line[3]))).code).toBe(0);
  await deposit('new/');
  expect((await clerk.range({ prefix: 'new/locks/' })).count).toBe(0);
  expect(await clerk.getMany(['new/balance', 'old/balance'])).toEqual(['1', null]);
  expect(await clerk.ttl('new/login')).toBeLessThan(700_000);
  expect(await queue(clerk.within('new/'), 'q').add(1, { id: 'a' })).toMatchObject({
    added: false,
  });
});

test('an export leaves out a running once and a worker, but no lookalike', async () => {
  const { clerk, quorate } = await openCluster();
  const [old, stop] = [clerk.within('old/'), new AbortController()];
  await old.put('myqueue/q/worker/ann', '{"state":"running","owner":"ann"}', { ttlMs: 600_000 });
  const jobs = queue(old, 'q');
  await jobs.add(1, { id: 'a' });
  const exportAll = async () => (await quorate('export old/')).out;
  const worker = jobs.work(() => once(old, 'pay', exportAll), { signal: stop.signal });
  const exported = String(await jobs.result('a'));
  stop.abort();
  await worker;
  const names = exported.match(/once\/pay|worker\/\w+|carried\/|control\/queue|%journal/g);
  expect(names).toEqual(['worker/ann', 'carried/']);
});

test('each export of a busy queue has every job either pending or committed', async () => {
  const { clerk, quorate } = await openCluster();
  const ids = Array.from({ length: 300 }, (_, n) => `${n}`);
  const work = async (prefix: string, onJob?: (id: string) => unknown): Promise<void> => {
    const [own, stop] = [clerk.within(prefix), new AbortController()];
    const working = queue(own, 'q').work(
      async ({ id }, { step, tx }) => {
        await step('first', ({ tx }) => tx.increment('steps'));
        await onJob?.(id);
        tx.increment('ends');
      },
      { concurrency: 8, signal: stop.signal },
    );
    await expect.poll(() => own.get('ends'), { timeout: 60_000 }).toBe('300');
    stop.abort();
    await working;
    expect(await own.get('steps')).toBe('300');
  };
  await Promise.all(ids.map((id) => queue(clerk.within('old/'), 'q').add(null, { id })));
  const files: string[] = [];
  await work(
    'old/',
    async (id) => id.endsWith('50') && files.push((await quorate('export old/')).out),
  );
  expect(files).toHaveLength(3);
  for (const [n, file] of files.entries()) {
    expect((await quorate(`import - copy${n}/`, file)).code).toBe(0);
    await work(`copy${n}/`);
  }
});

test('an export that would lack jobs is refused, unless it leaves out the queues', async () => {
  const { clerk, quorate } = await openCluster();
  await queue(clerk, 'q').add(null);
  const { revision } = await clerk.put('k', '');
  for (const line of [`export '' --rev ${revision}`, 'export queue/q/control/']) {
    expect(await quorate(line)).toMatchObject({ code: 1, err: has('--without-queues') });
    expect((await quorate(`${line} --without-queues`)).out).not.toContain('"key":"queue/');
  }
});

test('a user exports the jobs of its own prefix, and no others', async () => {
  const { member, clerk, quorate } = await openCluster();
  for (const prefix of ['ann/', 'bob/']) await queue(clerk.within(prefix), 'q').add(null);
  await member.enableLogins();
  const run = (line: string, input?: string) => quorate(`${line} --user ann:secret`, input);
  expect(await run('export bob/')).toMatchObject({ code: 1, out: '', err: has('denied') });
  const imported = await run('import - ann/copy/', (await run('export ann/')).out);
  expect(imported).toMatchObject({ code: 0, out: has('Created 1 key') });
});

test('an import refuses a queue whose imported job has run, and a damaged job', async () => {
  const { clerk, quorate } = await openCluster();
  await Promise.all(['a', 'b'].map((id) => queue(clerk.within('old/'), 'q').add(null, { id })));
  const file = (await quorate('export old/')).out;
  const damaged = await quorate(
    'import - new/',
    JSON.stringify({ key: 'queue/q/control/carried/1', value: '{"carried":1}' }),
  );
  expect(damaged.err).toMatch(/line 1.*damaged.*nothing was written/);
  await quorate('import - new/', file);
  const stop = new AbortController();
  await queue(clerk.within('new/'), 'q').work(() => stop.abort(), { signal: stop.signal });
  expect(await quorate('import - new/', file)).toMatchObject({ code: 1, err: has('other jobs') });
});

test.each([
  ['new', { put: 'c/2000', value: '' }, 0],
  ['changed', { put: 'c/1011', value: '' }, 1],
  ['deleted', { delete: 'c/1011' }, 1],
])('an export that is compacted after a %s key is exact, or fails', async (_name, step, code) => {
  const { clerk, quorate } = await openCluster();
  await quorate('import - c/ --format env', numbered(12, 'v'.repeat(110_000)));
  const whole = await quorate('export c/');
  const host = new TestHost();
  const print = host.out.bind(host);
  host.out = async (data) => {
    host.out = print;
    await clerk.compact((await clerk.txn({ success: [step] })).revision);
    return await print(data);
  };
  const found = await quorate('export c/', host);
  expect(found.code).toBe(code);
  if (code === 0) expect(found).toEqual(whole);
  else expect((await quorate('import -', found.out)).err).toContain('cut off');
});

test('an export into a closed pipe fails', async () => {
  const host = Object.assign(new TestHost(), { out: async () => false });
  const found = await (await openCluster()).quorate("export ''", host);
  expect(found).toMatchObject({ code: 1, err: has('was closed') });
});

test('an import finds the current values of its keys among other keys', async () => {
  const { clerk } = await openCluster();
  const stored = [...'bcdfi'];
  await Promise.all(stored.map((key) => clerk.put(key, key)));
  const calls = { timeoutMs: 30_000, signal: new AbortController().signal };
  const all = [...'abcdefghij'];
  const wanted = fc.oneof(fc.subarray(all), fc.shuffledSubarray(all));
  const property = fc.property(wanted, async (names) => {
    const keys = names.map((name) => Buffer.from(name));
    const found = await currentEntries(clerk, keys, calls);
    const values = found.map((entry) => entry && String(Buffer.from(entry.value)));
    expect(values).toEqual(names.map((name) => (stored.includes(name) ? name : null)));
  });
  await fc.assert(property, { numRuns: 50 });
});
