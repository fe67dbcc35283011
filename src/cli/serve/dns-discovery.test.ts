import { Resolver } from 'node:dns/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { checkOptions } from '../../server/internal.ts';
import { DnsServer } from '../testing/dns-server.ts';
import { type Discovery, type Dns, discoverMembers } from './dns-discovery.ts';
import { gatherSettings } from './gather-settings.ts';
import { serverOptions } from './server-options.ts';

let server: DnsServer;
let dns: Dns;

beforeAll(async () => {
  server = await DnsServer.open({
    '_etcd-server._tcp.example.org': [
      ['SRV', '2380 c.example.org'],
      ['SRV', '2380 A.example.org'],
      ['SRV', '2380 b.example.org'],
    ],
    '_etcd-server-ssl-blue._tcp.example.org': [
      ['SRV', '2380 a.example.org'],
      ['SRV', '12380 a.example.org'],
    ],
    'a.example.org': [['A', '10.0.0.1']],
    'b.example.org': [['A', '10.0.0.2']],
  });
  const resolver = new Resolver({ timeout: 5_000, tries: 1 });
  resolver.setServers([server.address]);
  dns = {
    srv: (name) => resolver.resolveSrv(name),
    addresses: (host) =>
      /^[\d.]+$/.test(host) ? Promise.resolve([host]) : resolver.resolve4(host),
  };
});

afterAll(() => server.close());

function discover(given: Partial<Discovery>): ReturnType<typeof discoverMembers> {
  const discovery = { domain: 'example.org', service: undefined, name: 'm', peerUrls: [] };
  return discoverMembers({ ...discovery, ...given }, dns);
}

describe('members that SRV records name', () => {
  test('are the same ones at each of them, which finds itself by its address', async () => {
    expect(await discover({ peerUrls: ['http://10.0.0.2:2380'] })).toEqual([
      { name: 'm', peerUrls: ['http://b.example.org:2380'] },
      { name: '0', peerUrls: ['http://a.example.org:2380'] },
      { name: '1', peerUrls: ['http://c.example.org:2380'] },
    ]);
    const self = { name: '0', domain: 'example.org.', peerUrls: ['http://a.example.org:2380'] };
    expect(await discover(self)).toEqual([
      { name: '0', peerUrls: ['http://a.example.org:2380'] },
      { name: '1', peerUrls: ['http://b.example.org:2380'] },
      { name: '2', peerUrls: ['http://c.example.org:2380'] },
    ]);
  });

  test('or by its host, when that has no address yet', async () => {
    const [self] = await discover({ peerUrls: ['http://c.example.org:2380'] });
    expect(self).toEqual({ name: 'm', peerUrls: ['http://c.example.org:2380'] });
  });

  test('may have a service name, speak TLS, and differ in their ports only', async () => {
    const blue = { service: 'blue', peerUrls: ['https://10.0.0.1:12380'] };
    expect(await discover(blue)).toEqual([
      { name: 'm', peerUrls: ['https://a.example.org:12380'] },
      { name: '0', peerUrls: ['https://a.example.org:2380'] },
    ]);
  });
});

describe('--discovery-srv', () => {
  const never = new AbortController().signal;
  const texts = {
    name: 'm',
    'data-dir': '/no/such/directory',
    'discovery-srv': 'example.org',
    'initial-advertise-peer-urls': 'http://10.0.0.2:2380',
  };
  const gather = (more: Record<string, string>) =>
    gatherSettings(
      { texts: { ...texts, ...more }, problems: [] },
      { environment: {}, signal: never },
      dns,
    );

  test('fills in --initial-cluster', async () => {
    const { settings } = await gather({});
    expect(settings['initial-cluster']).toContainEqual({
      name: 'm',
      peerUrls: ['http://b.example.org:2380'],
    });
    expect(await checkOptions(serverOptions(settings))).toEqual([]);
  });

  test('goes with no other list of members, and fails in one line', async () => {
    await expect(gather({ 'initial-cluster': 'm=http://10.0.0.2:2380' })).rejects.toThrow(
      '--discovery-srv: --initial-cluster names the members too: leave one out',
    );
    await expect(gather({ 'discovery-srv': 'no.org' })).rejects.toThrow(
      /^--discovery-srv: there are no SRV records for /,
    );
  });
});

test.each<[string, Partial<Discovery>, RegExp]>([
  ['no records', { domain: 'no.org' }, /no SRV records for _etcd-server-ssl\._tcp\.no\.org and /],
  ['no record of this member', { peerUrls: ['http://10.9.9.9:2380'] }, /none of the records leads/],
  ['another scheme', { peerUrls: ['https://10.0.0.1:2380'] }, /none of the records leads/],
])('%s: one line says what the DNS lacks', async (_what, given, message) => {
  await expect(discover(given)).rejects.toThrow(message);
});
