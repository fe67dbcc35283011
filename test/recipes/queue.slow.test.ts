import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Clerk, changeAccess } from '../../src/client/index.ts';
import { queue } from '../../src/recipes/index.ts';
import { type ServerOptions, startServer } from '../../src/server/index.ts';
import { optionsSuite } from './options-suite.ts';
import { controlSuite } from './queue-control-suite.ts';
import { NONE, PATIENCE, queueSuite, start } from './queue-suite.ts';
import { stepsSuite } from './steps-suite.ts';
import { untilKeys, useStore } from './store.ts';

const fresh = useStore();
const FORMAT_1 = '../../src/jobs/golden/format-1.json';
/** The same version with the optional fields and keys that came after release 0.2.0. */
const EXTENDED = '../../src/jobs/golden/format-1-extended.json';
/** The same version as release 0.4.0 writes it, with steps, events and histories. */
const WITH_STEPS = '../../src/jobs/golden/format-1-steps.json';

queueSuite(fresh);
controlSuite(fresh);
stepsSuite(fresh);
optionsSuite(fresh);

async function ownServer(options: Partial<ServerOptions> = {}) {
  const urls = ['http://127.0.0.1:0'];
  const ports = { listenClientUrls: urls, listenPeerUrls: urls };
  const server = await startServer({ dataDir: { memory: true }, ...ports, ...options });
  onTestFinished(() => server.close());
  const connect = async (more: Partial<Parameters<typeof Clerk.connect<'text'>>[0]> = {}) => {
    const endpoints = server.clientUrls;
    const clerk = await Clerk.connect({ endpoints, requestTimeoutMs: 20_000, ...more });
    onTestFinished(() => clerk.close());
    return clerk;
  };
  return { endpoints: server.clientUrls, connect };
}

test('an idle worker writes nothing, and a long job outlives an idle session', async () => {
  const { connect } = await ownServer();
  const [clerk, producer] = [await connect({ sessionTtlMs: 1_000 }), await connect()];
  const jobs = queue(producer, 'q');
  await jobs.add('far', { delayMs: 3_600_000 });
  const calls = (['txn', 'range', 'scan'] as const).map((name) => vi.spyOn(clerk, name));
  const watch = vi.spyOn(clerk, 'watch');
  // A key with this life ends after the worker's session, on the cluster's own clock.
  const idle = async (): Promise<void> => {
    await producer.put('timer', '', { ttlMs: 2_500 });
    await untilKeys(producer, 'timer', 0);
  };
  const handler = vi.fn(idle);
  start(queue(clerk, 'q'), handler, { concurrency: 5 });
  await expect.poll(() => watch.mock.calls.length, PATIENCE).toBe(8);
  const counts = () => [...calls, watch].map(({ mock }) => mock.calls.length);
  const before = counts();
  await idle();
  expect(counts()).toEqual(before);
  const { id } = await jobs.add('long');
  await jobs.result(id);
  expect(await jobs.status(id)).toEqual({ state: 'done', attempts: 1 });
  expect(handler).toHaveBeenCalledTimes(1);
});

test('rights to the prefix of the queue are enough, and a worker without them rejects', async () => {
  const { connect, endpoints } = await ownServer({ bcryptCost: 4 });
  const [key, rangeEnd] = [Buffer.from('queue/mail/'), Buffer.from('queue/mail0')];
  const permission = { type: 'readWrite', key, rangeEnd } as const;
  for (const change of [
    { type: 'addUser', name: 'root', password: 'secret' },
    { type: 'addRole', name: 'root' },
    { type: 'grantRole', user: 'root', role: 'root' },
    { type: 'addUser', name: 'app', password: 'secret' },
    { type: 'addRole', name: 'app' },
    { type: 'grantPermission', role: 'app', permission },
    { type: 'grantRole', user: 'app', role: 'app' },
    { type: 'enable' },
  ] as const) {
    await changeAccess({ endpoints }, change);
  }
  const clerk = await connect({ auth: { user: 'app', password: 'secret' } });
  const jobs = queue<string>(clerk, 'mail');
  start(
    jobs,
    async ({ data }, { tx, progress }) => {
      await progress(1);
      if (data === 'outside') tx.put('outside', '');
      else if (data === 'parent') await jobs.add('child', { tx, id: 'child', group: 'g' });
    },
    { attempts: 2 },
  );
  for (const id of ['outside', 'parent']) await jobs.add(id, { id, group: 'g' });
  await jobs.result('parent');
  await jobs.result('child');
  expect(await jobs.failed()).toMatchObject([{ error: expect.stringMatching(/permission/) }]);
  expect(await jobs.counts()).toMatchObject({ failed: 1 });
  expect(await jobs.retry('outside')).toBe(true);
  const denied = queue(clerk, 'other').work(() => {});
  await expect(denied).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
});

test('jobs whose history exceeds the quota meet no NO_SPACE', async () => {
  const quotaBackendBytes = 8 * 2 ** 20;
  const clerk = await (await ownServer({ quotaBackendBytes })).connect();
  const jobs = queue<string>(clerk, 'q');
  const [data, onError] = ['x'.repeat(2 ** 16), vi.fn()];
  start(jobs, () => {}, { concurrency: 8, onError });
  for (let bytes = 0; bytes < quotaBackendBytes; bytes += 8 * data.length) {
    await Promise.all([...'abcdefgh'].map(async () => jobs.result((await jobs.add(data)).id)));
  }
  expect(onError).not.toHaveBeenCalled();
  await expect(clerk.get('any', { revision: 1 })).rejects.toMatchObject({ code: 'COMPACTED' });
});

test('a worker rejects when its clerk is closed', async () => {
  const clerk = await (await ownServer()).connect();
  const working = queue(clerk, 'q').work(() => {});
  await untilKeys(clerk, 'queue/q/worker/', 1);
  const rejected = expect(working).rejects.toMatchObject({ code: 'CLOSED' });
  await clerk.close();
  await rejected;
});

async function storedQueue(file: string) {
  const clerk = fresh();
  const stored = JSON.parse(readFileSync(new URL(file, import.meta.url), 'utf8'));
  for (const [key, value] of Object.entries(stored)) await clerk.put(key, value, { as: 'json' });
  return queue<string>(clerk, 'a/b');
}

test.each([FORMAT_1, EXTENDED, WITH_STEPS])(
  'the jobs of %s can be found and cancelled',
  async (file) => {
    const jobs = await storedQueue(file);
    const states = { lined: 'waiting', taken: 'running', later: 'delayed', ready: 'ready' };
    for (const [id, state] of Object.entries(states)) {
      expect(await jobs.inspect(id)).toMatchObject({ state, data: `of ${id}` });
      expect(await jobs.cancel(id)).toBe(true);
    }
    expect(await jobs.counts()).toEqual({ ...NONE, failed: 1 });
  },
);

test.each([FORMAT_1, EXTENDED, WITH_STEPS])('the jobs of %s run to their end', async (file) => {
  const jobs = await storedQueue(file);
  await jobs.resume();
  expect(await jobs.counts()).toMatchObject({ ready: 1, waiting: 1, delayed: 1, running: 1 });
  expect(await jobs.failed()).toMatchObject([{ id: 'failed', error: 'no luck' }]);
  expect(await jobs.retry('failed')).toBe(true);
  start(jobs, ({ data }) => data);
  for (const id of ['done', 'failed', 'taken', 'lined', 'later', 'ready']) {
    expect(await jobs.result(id)).toBe(`of ${id}`);
  }
});

test('this build writes format 1', async () => {
  const clerk = fresh();
  const jobs = queue<string>(clerk, 'a/b');
  for (const id of ['done', 'failed']) await jobs.add(`of ${id}`, { id, keepHistory: true });
  for (const id of ['taken', 'lined']) await jobs.add(`of ${id}`, { id, group: 'g/h' });
  await jobs.add('of later', { id: 'later', delayMs: 3_600_000, priority: 7 });
  await jobs.add('of ready', { id: 'ready' });
  start(
    jobs,
    async ({ id, data }, { progress, step, waitFor }) => {
      await step('first', () => 1);
      if (id === 'taken') {
        await step('second', () => Promise.reject({ message: 'no' })).catch(() =>
          jobs.send(id, 'paid', 5),
        );
        await waitFor('paid');
      }
      if (id === 'failed') throw Object.assign(new Error('no luck'), { stack: 'its stack' });
      if (id === 'taken') await progress(0.5).then(() => new Promise(() => {}));
      return data;
    },
    { attempts: 1 },
  );
  await expect.poll(() => jobs.status('taken'), PATIENCE).toMatchObject({ progress: 0.5 });
  await untilKeys(clerk, 'queue/a%2Fb/later-notice/', 0);
  await jobs.pause();
  await jobs.cancel((await jobs.add('', { id: 'cancelled' })).id);
  const { entries } = await clerk.range({ prefix: '' }, { as: 'json' });
  // The worker's keys are on a lease, so the fixture shows the queue after that worker's death.
  const lasting = entries.filter(({ key }) => !/\/(worker|running)\//.test(key));
  const text = JSON.stringify(Object.fromEntries(lasting.map((e) => [e.key, e.value])), null, 2)
    .replace(/\d{16}-[0-9a-f]{15}-/g, '0000000000000001-0123456789abcde-')
    .replace(/taken\/[0-9a-f]{15}(?=\/)/, 'taken/fedcba987654321')
    // These optional fields are younger than the fixture. format-1-replay.json has them.
    .replace(/,\s+"seenPosition": \d+,\s+"isObserved": true/g, '')
    // The time of an error, the clean-up and the given options are younger than all fixtures.
    .replace(/,\s+("errorMs": \d+|"cleanUp": null|"given": \[\s+"id"\s+\])/g, '')
    .replace(/\d{13}(?=[,/\n])(?<=[ /]0{0,2}\d{13})/g, '1700000000000');
  // Only nested steps get this field, but readers still find it in others.
  const fixture = readFileSync(new URL(WITH_STEPS, import.meta.url), 'utf8');
  expect(`${text}\n`).toBe(fixture.replace(/\s+"isOptional": true,/g, ''));
});

test.each([
  ['ready/x', '{"v":2}', 'has format 2, and this build reads 1; upgrade quorate'],
  ['ready/x', 'text', 'holds other data; delete it'],
  ['later/x', '{}', 'holds other data; delete it'],
])('a worker names the unreadable key %s = %s, and leaves it', async (key, value, said) => {
  const clerk = fresh();
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  await clerk.put(`queue/q/${key}`, value);
  await expect(queue(clerk, 'q').work(() => {})).rejects.toThrow(`"queue/q/${key}" ${said}`);
  expect((await clerk.range({ prefix: '' })).entries).toMatchObject([{ key: `queue/q/${key}` }]);
});

test.each<[string, unknown[], string]>([
  ['add', [1, { delay: 5 }], 'delayMs'],
  ['add', [1, { delayMs: 5, group: 'g' }], 'give group or delayMs, not both'],
  ['add', [1, { id: 7 }], 'id: expected a string of 1 to 1,024 bytes, got 7'],
  ['add', [1, { tx: {} }], 'tx: expected the tx of a handler'],
  ['add', [1n], 'data is not JSON'],
  ['add', [{ ids: new Set([1]) }], 'it holds an instance of Set'],
  ['add', [Promise.resolve()], 'got a promise'],
  ['add', ['x'.repeat(2 ** 18)], 'has 262,146 bytes as JSON; at most 262,144 fit'],
  ['add', [1, { priority: 1, group: 'g' }], 'give group or priority, not both'],
  ['add', [1, { priority: 0 }], 'priority: expected an integer from 1 to 9,999,999'],
  ['add', [1, { delayMs: Number.NaN }], 'delayMs: expected a number of milliseconds'],
  ['reschedule', ['x', new Date()], 'delayMs: expected a number of milliseconds'],
  ['list', ['active'], 'one of ready, waiting, delayed, running, failed, done'],
  ['work', [() => {}, { rate: { max: 1 } }], 'rate: expected jobs and perMs'],
  ['work', [() => {}, { rate: { jobs: 0, perMs: 1 } }], 'rate: jobs: expected an integer from 1'],
  ['work', [], 'handler: expected a function'],
  ['work', [() => {}, { concurrency: 0 }], 'from 1 to 10,000, got 0'],
  ['work', [() => {}, { timeoutMs: 2 ** 31 }], 'timeoutMs: expected an integer'],
  ['result', [{ id: 'x' }], 'id: expected a string'],
  ['failed', [{ limit: 1e9 }], 'from 1 to 10,000'],
])('a wrong call of %s is refused (%#)', async (method, given, said) => {
  await expect(Reflect.get(queue(fresh(), 'q'), method)(...given)).rejects.toThrow(said);
});
