import { EventEmitter, once } from 'node:events';
import { Agent, request } from 'node:http';
import { Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { systemClock, systemNetwork } from '../../io/index.ts';
import { askMembers } from '../../transport/index.ts';
import { testMember } from '../calls/testing/member.ts';
import { startServer } from '../server.ts';

/** From now on, each new caller on the loopback seems to have this address. */
function callFrom(address: string): void {
  const spy = vi.spyOn(Server.prototype as EventEmitter, 'emit');
  spy.mockImplementation(function (this: Server, event, ...given) {
    if (event === 'connection')
      Object.defineProperty(given[0], 'remoteAddress', { value: address });
    return EventEmitter.prototype.emit.call(this, event, ...given);
  });
  onTestFinished(() => spy.mockRestore());
}

/** The answer's status, or the code of the connection's error. */
async function post(url: string, agent: Agent | false = false, body = '{"key":"aw=="}') {
  const answered = once(request(url, { method: 'POST', agent }).end(body), 'response');
  return await answered.then(
    async ([response]) => await once(response.resume(), 'end').then(() => response.statusCode),
    (error) => error.code,
  );
}

const STRANGER = '198.51.100.7';

test.each([
  [STRANGER, [], false],
  ['10.9.0.7', [], true],
  ['::ffff:10.9.0.7', [], true],
  [`::ffff:${STRANGER}`, [], false],
  ['2001:db8::7', ['0.0.0.0/0'], false],
  [STRANGER, ['198.51.100.0/24'], true],
])('both open ports, called from %s and trusting %j, serve: %s', async (from, networks, serves) => {
  const { url, server } = await testMember({ trustedNetworks: networks });
  callFrom(from);
  expect(await post(`${url}/v3/kv/range`)).toBe(serves ? 200 : 403);
  const address = { host: '127.0.0.1', port: Number(new URL(String(server.peerUrls)).port) };
  const asking = { network: systemNetwork, clock: systemClock, address, timeoutMs: 60_000 };
  const [asked] = await Promise.allSettled([askMembers(asking)]);
  expect(asked.status).toBe(serves ? 'fulfilled' : 'rejected');
});

test('a stranger may log in, and loses its connection when logins are switched off', async () => {
  const member = await testMember({ bcryptCost: 4 });
  const root = { name: 'root', password: 'secret' };
  await member.json('auth/user/add', root);
  await member.json('auth/user/grant', { user: 'root', role: 'root' });
  await member.json('auth/enable', {});
  const [own, foreign] = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })];
  onTestFinished(() => [own, foreign].forEach((agent) => void agent.destroy()));
  const logIn = request(`${member.url}/v3/auth/authenticate`, { method: 'POST', agent: own });
  const [answer] = await once(logIn.end(JSON.stringify(root)), 'response');
  const { token } = JSON.parse((await answer.toArray()).join(''));

  callFrom(STRANGER);
  expect(await post(`${member.url}/v3/auth/authenticate`, foreign, JSON.stringify(root))).toBe(200);
  const options = { method: 'POST', agent: own, headers: { authorization: token } };
  const [disabled] = await once(
    request(`${member.url}/v3/auth/disable`, options).end('{}'),
    'response',
  );
  expect(disabled.resume().statusCode).toBe(200);
  expect(await post(`${member.url}/v3/kv/range`, foreign)).toBe('ECONNRESET');
});

test('an open member that advertises a public address stops, and is never ready', async () => {
  const server = await startServer({
    dataDir: { memory: true },
    listenClientUrls: ['http://0.0.0.0:0'],
    listenPeerUrls: ['http://127.0.0.1:0'],
    advertiseClientUrls: [`http://${STRANGER}:2379`],
  });
  onTestFinished(() => server.close());
  await expect(server.whenReady()).rejects.toThrow('--trusted-networks');
});

test('0.0.0.0 covers IPv6 at both ports, if the machine has it', async () => {
  const any = ['http://0.0.0.0:0'];
  const options = { dataDir: { memory: true }, listenPeerUrls: any } as const;
  const twice = ['http://0.0.0.0:1', 'http://[::1]:1'];
  await expect(startServer({ ...options, listenClientUrls: twice })).rejects.toThrow('[::1]:1 out');
  const advertiseClientUrls = ['http://127.0.0.1:1'];
  await using server = await startServer({
    ...options,
    listenClientUrls: any,
    advertiseClientUrls,
  });
  await server.ready;
  const [client, peer] = [server.clientUrls, server.peerUrls].map(
    ([url = '']) => new URL(url).port,
  );
  const own = Object.values(networkInterfaces()).flatMap((each = []) => each);
  for (const { address: host } of own.filter(({ address }) => /^(127.0.0.1|::1)$/.test(address))) {
    expect(await post(`http://${host === '::1' ? '[::1]' : host}:${client}/v3/kv/range`)).toBe(200);
    const address = { host, port: Number(peer) };
    await askMembers({ network: systemNetwork, clock: systemClock, address, timeoutMs: 60_000 });
  }
});
