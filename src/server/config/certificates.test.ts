import { afterAll, expect, onTestFinished, test } from 'vitest';
import { SourceMembers } from '../../backup/source.ts';
import { parseEndpoint } from '../../client/connection/endpoint.ts';
import { type ClerkTls, fetchMembers } from '../../client/index.ts';
import { fetchPage } from '../../doctor/page.ts';
import { openNetwork } from '../../embed/peers.ts';
import {
  type Io,
  type Network,
  openTlsMaterial,
  silentLog,
  systemClock,
  systemNetwork,
  tlsNetwork,
} from '../../io/index.ts';
import { Authority, type Issued } from '../../io/testing/authority.ts';
import { isRevoked, type ShownCertificate } from '../../io/tls/rules.ts';
import { deferred } from '../../lib/index.ts';
import { Closers } from '../base/closers.ts';
import { testMember } from '../calls/testing/member.ts';
import { networkOf } from '../member/peer-links.ts';
import type { ClientTlsOptions, PeerTlsOptions } from '../settings/options.ts';
import { resolveConfig } from './config.ts';
import { openSecured } from './secured-ports.ts';
import { resolveTls } from './tls.ts';

/* The checks of certificates, each from its option to the handshake. */

const [authority, stranger] = [new Authority(), new Authority('another authority')];
const { caFile, crlFile } = authority;
const [good, revoked, foreign] = [authority.issue(), authority.issue(), stranger.issue()];
const elsewhere = authority.issue({ commonName: 'elsewhere', names: ['elsewhere.example'] });
authority.revoke(revoked);
const io = { clock: systemClock, log: silentLog, network: systemNetwork } as Io;

afterAll(() => {
  authority.remove();
  stranger.remove();
});

async function urlOf(clientTls: ClientTlsOptions): Promise<string> {
  return (await testMember({ listenClientUrls: ['https://127.0.0.1:0'], clientTls })).url;
}

const timeoutMs = 60_000;
const { signal } = new AbortController();
const ask = (url: string, tls: ClerkTls) => fetchMembers({ endpoints: url, tls, timeoutMs });

const CLIENTS: Record<string, (url: string, tls: ClerkTls) => Promise<unknown>> = {
  client: ask,
  backup: (url, tls) =>
    fetchMembers(new SourceMembers({ endpoints: url, tls }, io.clock).call(signal)),
  doctor: (url, tls) =>
    fetchPage(parseEndpoint(url), { path: '/version' }, { tls, timeoutMs, signal }),
};

test.each([
  ['another authority', foreign, /unable to verify/],
  ['another host', elsewhere, /does not match/],
])("every client refuses a member's certificate of %s", async (_, issued, reason) => {
  const url = await urlOf(issued);
  for (const [name, call] of Object.entries(CLIENTS)) {
    await expect(call(url, { caFile }), name).rejects.toThrow(reason);
    await call(url, { caFile, insecureSkipVerify: true });
  }
});

test('the client port takes only valid certificates with an allowed name', async () => {
  const rules = { trustedCaFile: caFile, crlFile, allowedHostnames: ['localhost'] };
  const url = await urlOf({ ...good, ...rules });
  await ask(url, { caFile, ...good });
  for (const [name, issued] of Object.entries({ none: {}, foreign, revoked, elsewhere })) {
    await expect(ask(url, { caFile, ...issued }), name).rejects.toThrow();
  }
});

function closersOfTest(): Closers {
  const closers = new Closers();
  onTestFinished(() => closers.close());
  return closers;
}

async function peerNetwork(rules: PeerTlsOptions): Promise<Network> {
  const peerTls = { ...good, trustedCaFile: caFile, ...rules };
  const options = { listenPeerUrls: ['https://127.0.0.1:0'], peerTls };
  const tls = resolveTls(options, resolveConfig(options));
  return networkOf(await openSecured({ tls, io, closers: closersOfTest() }), io);
}

/** How `network` treats a caller on the loopback that shows this certificate. */
async function verdictOf(network: Network, issued: Issued): Promise<string> {
  const [closers, verdict] = [closersOfTest(), deferred<string>()];
  const material = await openTlsMaterial({ ...io, files: authority.files(issued) });
  closers.add(async () => material.close());
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    verdict.resolve(connection.provesHost('127.0.0.1') ? 'proven' : 'unproven');
    connection.destroy();
  });
  closers.add(() => listener.close());
  const caller = tlsNetwork({ ...io, material }).connect(listener.address);
  caller.start({ onData() {}, onClose: () => verdict.resolve('refused') });
  return await verdict.promise;
}

test.each<[string, PeerTlsOptions, Issued, string]>([
  ['another authority', {}, foreign, 'refused'],
  ['the revocation list', { crlFile }, revoked, 'refused'],
  ['another common name', { allowedCommonNames: ['member'] }, elsewhere, 'refused'],
  ['another host name', { allowedHostnames: ['localhost'] }, elsewhere, 'refused'],
  ['another address', {}, elsewhere, 'unproven'],
])('the peer port does not trust a certificate of %s', async (_, rules, issued, verdict) => {
  const network = await peerNetwork(rules);
  expect(await verdictOf(network, good)).toBe('proven');
  expect(await verdictOf(network, issued)).toBe(verdict);
});

test("an embedded member checks its peers' authority and address", async () => {
  const config = {
    log: io.log,
    hasTls: true,
    address: { host: 'localhost' },
    io,
  } as unknown as Parameters<typeof openNetwork>[1];
  const network = await openNetwork({ ...good, trustedCaFile: caFile }, config, closersOfTest());
  expect(await verdictOf(network, good)).toBe('proven');
  expect(await verdictOf(network, foreign)).toBe('refused');
  expect(await verdictOf(network, elsewhere)).toBe('unproven');
});

test('a certificate is revoked together with any of its issuers', () => {
  const shown = { serials: [1n, 2n] } as unknown as ShownCertificate;
  expect([isRevoked(shown, new Set([2n])), isRevoked(shown, new Set([3n]))]).toEqual([true, false]);
});
