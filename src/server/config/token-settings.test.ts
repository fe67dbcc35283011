import { createSecretKey, generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { signJwt, verifyJwt } from '../jwt/jwt.ts';
import type { JwtOptions, ServerOptions } from '../settings/options.ts';
import { resolveAccess } from './token-settings.ts';

/** It takes long to generate such a key. */
const PSS_FOR_SHA512 = `-----BEGIN PUBLIC KEY-----
MIIBVjBBBgkqhkiG9w0BAQowNKAPMA0GCWCGSAFlAwQCAwUAoRwwGgYJKoZIhvcN
AQEIMA0GCWCGSAFlAwQCAwUAogMCAUADggEPADCCAQoCggEBAMmabDZmEVV34ylH
tmtpqN9bvzPsPGWWfcZ+jkC/eCdS/bkEI1YGS2NsJrQsquGnzWxz3DGMRodEn1kb
m1iYxAh+lXGQVVAVG26znFDECGxB+0fWnJ76fWMQpLWmL4OjC8LY7ODrzjvNwXVR
ae+I9MF1jFLvpggkDErOvp9+4xKwvy3ag2xwintQk1mtoqd+01jKpY8YCS+nESss
Puvb4uQguIAWVHa/YEm+EIQhVAKQdI97atb+BBFdBuBwTugR05/sWwnFNkby2BFR
pKZl3GAEdjeeTj6PQ6QD/Q/14N9erouaQpWdvOFLNhl2wvQh+jlpnfDoy249Uwj7
/Cz+T7cCAwEAAQ==
-----END PUBLIC KEY-----
`;

let directory: string;
/** PEM texts, by kind of key. */
const pem: Record<string, string> = {};

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-keys-'));
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const text = (key: typeof privateKey, type: 'pkcs1' | 'pkcs8' | 'spki'): string =>
    key.export({ type, format: 'pem' } as { type: 'pkcs8'; format: 'pem' }).toString();
  pem['PKCS#1 private'] = text(privateKey, 'pkcs1');
  pem['PKCS#8 private'] = text(privateKey, 'pkcs8');
  pem['PKCS#1 public'] = text(publicKey, 'pkcs1');
  pem['SPKI public'] = text(publicKey, 'spki');
  const cipher = { cipher: 'aes-256-cbc', passphrase: 'x' };
  const encrypted = { type: 'pkcs8', format: 'pem', ...cipher } as const;
  pem['encrypted'] = privateKey.export(encrypted).toString();
  pem['other'] = text(generateKeyPairSync('rsa', { modulusLength: 2_048 }).publicKey, 'spki');
  pem['short'] = text(generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey, 'pkcs8');
  pem['curve'] = text(generateKeyPairSync('ec', { namedCurve: 'P-384' }).privateKey, 'pkcs8');
  pem['empty'] = '';
  for (const [name, content] of Object.entries(pem)) writeFileSync(join(directory, name), content);
});

afterAll(() => rmSync(directory, { recursive: true }));

function fileOf(name: string): string {
  return join(directory, name);
}

function jwt(options: Partial<JwtOptions>): ServerOptions {
  return { authToken: { signMethod: 'RS256', ...options } };
}

async function isPair(options: ServerOptions): Promise<boolean> {
  const { jwt: keys } = resolveAccess(options).tokens;
  if (keys?.privateKey == null) return false;
  const token = await signJwt({ ...keys, privateKey: keys.privateKey }, { username: 'ann' });
  return (await verifyJwt(keys, token))?.['username'] === 'ann';
}

describe('keys', () => {
  test.each([
    ['PKCS#1 private', 'PKCS#1 public'],
    ['PKCS#8 private', 'SPKI public'],
    ['PKCS#8 private', undefined],
  ])('%s and %s sign and check', async (priv, pub) => {
    const options = pub === undefined ? {} : { publicKeyFile: fileOf(pub) };
    expect(await isPair(jwt({ privateKeyFile: fileOf(priv), ...options }))).toBe(true);
  });

  test.each<[string, (text: string) => string | Buffer]>([
    ['with line ends of Windows', (text) => text.replaceAll('\n', '\r\n')],
    ['with a byte order mark', (text) => `\ufeff${text}`],
    ['as UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
    ['indented', (text) => text.replace(/^/gm, '    ')],
    ['on one line', (text) => text.replaceAll('\n', '\\n')],
    ['behind other words', (text) => `Bag Attributes\n  friendlyName: x\n${text}`],
    ['without a last line end', (text) => text.trimEnd()],
  ])('are read %s', async (_, change) => {
    const changed = ['PKCS#8 private', 'SPKI public'].map((name, i) => {
      writeFileSync(fileOf(`changed ${i}`), change(pem[name] ?? ''));
      return fileOf(`changed ${i}`);
    });
    const [privateKeyFile = '', publicKeyFile = ''] = changed;
    expect(await isPair(jwt({ privateKeyFile, publicKeyFile }))).toBe(true);
  });

  test('of HS are all bytes of the file, as in etcd', () => {
    const secret = `${'s'.repeat(30)}\r\n`;
    writeFileSync(fileOf('secret'), secret);
    const options = jwt({ signMethod: 'hs256', privateKeyFile: fileOf('secret') });
    const { jwt: keys } = resolveAccess(options).tokens;
    expect(keys).toMatchObject({ method: 'HS256', ttlMs: 300_000 });
    expect(keys?.privateKey?.export().toString()).toBe(secret);
  });

  test('of HS need 32 bytes, and a padded secret still accepts its tokens', async () => {
    const secret = createSecretKey(Buffer.from('x'.repeat(31)));
    const token = await signJwt({ method: 'HS512', privateKey: secret, publicKey: secret }, {});
    writeFileSync(fileOf('secret'), secret.export());
    const options = jwt({ signMethod: 'HS512', privateKeyFile: fileOf('secret') });
    expect(() => resolveAccess(options)).toThrow(/has 31 bytes.*truncate -s 32/);
    truncateSync(fileOf('secret'), 32);
    const { jwt: keys } = resolveAccess(options).tokens;
    expect(keys && (await verifyJwt(keys, token))).toEqual({});
  });

  test('of the type rsa-pss must allow the method', () => {
    writeFileSync(fileOf('pss'), PSS_FOR_SHA512);
    const resolve = (signMethod: string) => () =>
      resolveAccess(jwt({ signMethod, publicKeyFile: fileOf('pss') }));
    expect(resolve('PS256')).toThrow('forbid PS256');
    expect(resolve('PS512')).not.toThrow();
  });

  test.each<[string, string, string | null, string | null]>([
    ['sign-method', 'RS1', 'PKCS#8 private', null],
    ['needs priv-key, pub-key or both', 'RS256', null, null],
    ['HS256 needs priv-key', 'HS256', null, 'SPKI public'],
    ['cannot be read (ENOENT)', 'RS256', 'missing', null],
    ['cannot be read (EISDIR)', 'RS256', '.', null],
    ['is empty', 'HS256', 'empty', null],
    ['holds no private key', 'RS256', 'SPKI public', null],
    ['holds no public key or certificate', 'RS256', null, 'empty'],
    ['is encrypted', 'RS256', 'encrypted', null],
    ['does not belong to priv-key', 'RS256', 'PKCS#8 private', 'other'],
    ['has 1024 bits; at least 2048 are needed', 'RS256', 'short', null],
    ['is a key of type ec secp384r1; ES256 needs ec prime256v1', 'ES256', 'curve', null],
    ['is a key of type rsa; EdDSA needs ed25519', 'EdDSA', null, 'SPKI public'],
  ])('that cannot work end the start: %s', (reason, signMethod, priv, pub) => {
    const files = {
      ...(priv === null ? {} : { privateKeyFile: fileOf(priv) }),
      ...(pub === null ? {} : { publicKeyFile: fileOf(pub) }),
    };
    const resolve = (): unknown => resolveAccess(jwt({ signMethod, ...files }));
    expect(resolve).toThrow(/^--auth-token: [^\n]+$/);
    expect(resolve).toThrow(reason);
  });
});

test('without options tokens are simple, and cost and life are those of etcd', () => {
  const access = { passwordCost: 10, tokens: { ttlMs: 300_000, jwt: null } };
  expect(resolveAccess({})).toEqual(access);
});
