import { createHmac, createSecretKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { beforeEach, describe, expect, test } from 'vitest';
import type { AccessView } from '../../api/index.ts';
import { FakeClock } from '../../client/testing/fake-clock.ts';
import { silentLog, systemRandom } from '../../io/index.ts';
import { type Claims, SIGN_METHODS, type SignMethod, signJws } from './jws.ts';
import type { JwtSettings } from './jwt-tokens.ts';
import { Login, type LoginParts } from './login.ts';
import { Users } from './testing/users.ts';

const TTL_MS = 60_000;
const ann = { name: 'ann', password: 'secret', remote: '10.0.0.1' };
const INVALID = 'etcdserver: invalid auth token';
const OLD = 'etcdserver: revision of auth store is old';

let clock: FakeClock;
let users: Users;

beforeEach(() => {
  clock = new FakeClock();
  users = new Users(clock);
  users.add('ann', 'secret');
});

function keyPair(method: SignMethod): { publicKey: KeyObject; privateKey: KeyObject } {
  if (method.startsWith('HS')) {
    const secret = createSecretKey(Buffer.from('a secret that all members have\n'));
    return { publicKey: secret, privateKey: secret };
  }
  if (method === 'EdDSA') return generateKeyPairSync('ed25519');
  if (!method.startsWith('ES')) return generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const namedCurve = { ES256: 'P-256', ES384: 'P-384' }[method as string] ?? 'P-521';
  return generateKeyPairSync('ec', { namedCurve });
}

const HS256: JwtSettings = { method: 'HS256', ...keyPair('HS256'), ttlMs: TTL_MS };

function login(jwt: JwtSettings | null = HS256, parts: Partial<LoginParts> = {}): Login {
  return new Login({
    view: () => users.view(),
    confirm: async () => {},
    execute: (command) => users.execute(command),
    passwords: { verify: async (password, hash) => password === hash },
    clock,
    random: systemRandom,
    log: silentLog,
    tokens: { ttlMs: 300_000, jwt },
    ...parts,
  });
}

function callerOf(member: Login, token: string): unknown {
  return member.callerOf({ token, commonName: null, remote: ann.remote });
}

function claimsIn(token: string): Claims {
  return JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString());
}

/** Signs any header and claims with the right secret. */
function forged(header: object, claims: unknown): string {
  const parts = [header, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  const signed = parts.join('.');
  const secret = createHmac('sha256', HS256.publicKey).update(signed);
  return `${signed}.${secret.digest('base64url')}`;
}

test.each(SIGN_METHODS)(
  '%s: a token of one member counts at another, and says what etcd reads',
  async (method) => {
    const keys = keyPair(method);
    const token = await login({ method, ...keys, ttlMs: TTL_MS }).authenticate(ann);
    expect(claimsIn(token)).toEqual({ username: 'ann', revision: 4, exp: TTL_MS / 1_000 });
    const other = login({ method, ...keys, privateKey: null, ttlMs: TTL_MS });
    expect(callerOf(other, token)).toEqual({ user: 'ann', revision: 4 });
    const [head, body, tail = ''] = token.split('.');
    const changed = tail.startsWith('A') ? `B${tail.slice(1)}` : `A${tail.slice(1)}`;
    expect(() =>
      callerOf(login({ method, ...keys, ttlMs: 1 }), `${head}.${body}.${changed}`),
    ).toThrow(INVALID);
  },
);

describe('a signed token', () => {
  test('ends when it says so, however often it is used', async () => {
    const member = login();
    const token = await member.authenticate(ann);
    await clock.advance(TTL_MS - 1);
    expect(callerOf(member, token)).toMatchObject({ user: 'ann' });
    await clock.advance(1);
    expect(() => callerOf(member, token)).toThrow(INVALID);
    expect(() => callerOf(login(), token)).toThrow(INVALID);
    expect(users.commands).toEqual([]);
  });

  test('survives changes of others, and ends with its password and with its user', async () => {
    const member = login();
    const token = await member.authenticate(ann);
    users.add('bob', 'b');
    expect(callerOf(member, token)).toMatchObject({ user: 'ann' });
    users.setPassword('ann', 'other');
    expect(() => callerOf(member, token)).toThrow(OLD);
    const next = await member.authenticate({ ...ann, password: 'other' });
    expect(callerOf(member, next)).toMatchObject({ user: 'ann' });
    users.run({ type: 'userDelete', name: 'ann' });
    expect(() => callerOf(member, next)).toThrow(OLD);
  });

  test('of a user whom this member does not know yet makes it ask the others, once', async () => {
    const before = users.view();
    users.add('new', 'secret');
    let isBehind = true;
    let confirmations = 0;
    const view = (): AccessView => (isBehind ? before : users.view());
    const confirm = async (): Promise<void> => {
      confirmations++;
      isBehind = false;
    };
    const token = await login().authenticate({ ...ann, name: 'new' });
    const behind = login(HS256, { view, confirm });
    expect(await callerOf(behind, token)).toEqual({ user: 'new', revision: 5 });
    expect(callerOf(behind, token)).toEqual({ user: 'new', revision: 5 });
    expect(confirmations).toBe(1);
  });

  const sound = { username: 'ann', revision: 4, exp: 10 };
  test.each([
    ['another method', { alg: 'none' }, sound],
    ['another method of the same key', { alg: 'HS512' }, sound],
    ['a header that demands more', { alg: 'HS256', crit: ['b64'], b64: false }, sound],
    ['no user', { alg: 'HS256' }, { ...sound, username: undefined }],
    ['an empty user', { alg: 'HS256' }, { ...sound, username: '' }],
    ['a user who is no text', { alg: 'HS256' }, { ...sound, username: ['ann'] }],
    ['no revision', { alg: 'HS256' }, { ...sound, revision: undefined }],
    ['a broken revision', { alg: 'HS256' }, { ...sound, revision: 1.5 }],
    ['a revision below 0', { alg: 'HS256' }, { ...sound, revision: -1 }],
    ['no end', { alg: 'HS256' }, { ...sound, exp: undefined }],
    ['an end that is no number', { alg: 'HS256' }, { ...sound, exp: '10' }],
    ['a beginning that is to come', { alg: 'HS256' }, { ...sound, nbf: 5 }],
    ['claims that are no object', { alg: 'HS256' }, [sound]],
    ['no claims', { alg: 'HS256' }, null],
  ])('with %s is invalid', (_, header, claims) => {
    expect(callerOf(login(), forged({ alg: 'HS256' }, sound))).toMatchObject({ user: 'ann' });
    expect(() => callerOf(login(), forged(header, claims))).toThrow(INVALID);
  });

  test.each(['.', '..', 'a.b', 'a.b.c', 'a.b.c.d', `${'a'.repeat(5_000)}.b.c`, 'ä.b.c'])(
    'that is none is invalid: %.20s',
    (token) => {
      expect(() => callerOf(login(), token)).toThrow(INVALID);
    },
  );

  test('counts at no member without its key, where simple ones count everywhere', async () => {
    const simple = await login(null).authenticate(ann);
    expect(callerOf(login(), simple)).toMatchObject({ user: 'ann' });
    const signed = await signJws(HS256 as Parameters<typeof signJws>[0], sound);
    expect(callerOf(login(), signed)).toMatchObject({ user: 'ann' });
    expect(() => callerOf(login(null), signed)).toThrow(INVALID);
  });
});

test('a member that can only check tokens gives none out, in the words of etcd', async () => {
  await expect(login({ ...HS256, privateKey: null }).authenticate(ann)).rejects.toMatchObject({
    code: 2,
    message: 'auth: token signing attempted with verify-only key',
  });
});
