import { afterEach, expect, test } from 'vitest';
import { findFreePorts } from '../../cli/cluster/index.ts';
import { type AccessChange, Clerk, changeAccess } from '../../client/index.ts';
import { type Server, type ServerOptions, startServer } from '../index.ts';
import { NO_OLDER_CLUSTER } from '../testing/members.ts';

const PASSWORD = 'a long one';
const ROOT = { user: 'root', password: PASSWORD };

const servers: Server[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()));
});

async function start(options: ServerOptions): Promise<Server> {
  const server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: ['http://127.0.0.1:0'],
    bcryptCost: 4,
    heartbeatIntervalMs: 20,
    electionTimeoutMs: 200,
    ...options,
  });
  servers.push(server);
  return server;
}

test('a new member joins a cluster with access control as a user with the role root', async () => {
  const [portA, portB] = await findFreePorts(2);
  const a = await start({
    ...NO_OLDER_CLUSTER,
    name: 'a',
    listenPeerUrls: [`http://127.0.0.1:${portA}`],
  });
  await a.ready;
  const [endpoint = ''] = a.clientUrls;
  const changes: AccessChange[] = [
    { type: 'addUser', name: 'root', password: PASSWORD },
    { type: 'addUser', name: 'eve', password: PASSWORD },
    { type: 'grantRole', user: 'root', role: 'root' },
    { type: 'enable' },
  ];
  for (const change of changes) await changeAccess({ endpoints: endpoint }, change);
  const joining = {
    name: 'b',
    join: [endpoint],
    listenPeerUrls: [`http://127.0.0.1:${portB}`],
  };
  await expect(start(joining)).rejects.toThrow('--join-user');
  const eve = { ...ROOT, user: 'eve' };
  await expect(start({ ...joining, joinAuth: eve })).rejects.toThrow('--join-user');
  const b = await start({ ...joining, joinAuth: ROOT });
  await b.ready;
  await using clerk = await Clerk.connect({ endpoints: b.clientUrls, auth: ROOT });
  await clerk.put('k', 'v');
  expect(await clerk.get('k')).toBe('v');
});
