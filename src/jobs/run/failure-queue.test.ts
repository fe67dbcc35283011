import { expect, onTestFinished, test, vi } from 'vitest';
import { type AccessChange, changeAccess } from '../../client/index.ts';
import { startServer } from '../../server/index.ts';
import { followJob, watchJobs } from '../follow.ts';
import { queue } from '../queue.ts';
import { down } from '../testing/job-scene.ts';

const ROOT = { user: 'root', password: 'secret' };

function below(prefix: string) {
  return { key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) };
}

test('a worker must be allowed to write its failureQueue, and a follower to read ids', async () => {
  const urls = ['http://127.0.0.1:0'];
  const ports = { listenClientUrls: urls, listenPeerUrls: urls };
  const server = await startServer({ dataDir: { memory: true }, bcryptCost: 4, ...ports });
  onTestFinished(() => server.close());
  const endpoints = server.clientUrls;
  const grant = (role: string, type: 'read' | 'write' | 'readWrite', prefix: string) =>
    ({ type: 'grantPermission', role, permission: { type, ...below(prefix) } }) as const;
  const changes: AccessChange[] = [
    ...['root', 'app', 'web'].flatMap((name): AccessChange[] => [
      { type: 'addUser', name, password: 'secret' },
      { type: 'addRole', name },
      { type: 'grantRole', user: name, role: name },
    ]),
    grant('app', 'readWrite', 'queue/q'),
    grant('app', 'write', 'queue/failures'),
    grant('app', 'read', 'queue/closed'),
    grant('web', 'read', 'queue/q/id'),
    { type: 'enable' },
  ];
  for (const change of changes) await changeAccess({ endpoints }, change);
  const queueOf = async (user: string, name = 'q') =>
    queue(await server.clerk({ auth: { ...ROOT, user } }), name);
  const [jobs, seen] = [await queueOf('app'), await queueOf('web')];
  const refusal = (name: string) => ({
    code: 'PERMISSION_DENIED',
    message: expect.stringMatching(`may not add jobs to the failureQueue.*"queue/${name}/"`),
  });
  const options = { attempts: 1, leaseTtlMs: 60_000, onError() {} };

  await jobs.add(1, { id: 'a' });
  const handler = vi.fn(down);
  const refused = jobs.work(handler, { ...options, failureQueue: 'closed' });
  await expect(refused).rejects.toMatchObject(refusal('closed'));
  expect(handler).not.toHaveBeenCalled();

  const watch = await watchJobs(seen);
  await watch.next();
  const working = jobs.work(handler, { ...options, failureQueue: 'failures' });
  const states = [];
  for await (const status of followJob(seen, 'a')) states.push(status?.state);
  expect(states.at(-1)).toBe('failed');
  expect((await watch.next()).value?.changes[0]).toMatchObject({ id: 'a' });
  expect(await (await queueOf('root', 'failures')).counts()).toMatchObject({ ready: 1 });

  // A retry reads and removes that job. Its error names the queue whose right is missing.
  const denial = {
    code: 'PERMISSION_DENIED',
    message: expect.stringMatching(/job "a".*failureQueue "failures".*"queue\/failures\/"/),
  };
  await expect(jobs.retry('a')).rejects.toMatchObject(denial);
  await expect(jobs.retryAll()).rejects.toMatchObject(denial);
  await expect(seen.retry('a')).rejects.toThrow(/^(?!.*failureQueue).*permission denied/);
  await changeAccess({ endpoints, auth: ROOT }, grant('web', 'read', 'queue/failures'));
  await changeAccess({ endpoints, auth: ROOT }, grant('web', 'readWrite', 'queue/q'));
  await expect(seen.retry('a')).rejects.toMatchObject(denial);

  // If the right is revoked later, the job stays pending for another worker.
  const ended = expect(working).rejects.toMatchObject(refusal('failures'));
  const revoke = { type: 'revokePermission', role: 'app', ...below('queue/failures') } as const;
  await changeAccess({ endpoints, auth: ROOT }, revoke);
  await jobs.add(2, { id: 'b' });
  await ended;
  expect(await jobs.status('b')).toMatchObject({ state: 'pending' });
});
