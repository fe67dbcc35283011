import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, inject, test } from 'vitest';
import { decoyHash, loadBcrypt } from './bcrypt.ts';
import { PasswordHasher, type PasswordOptions } from './passwords.ts';

/* On a thread of compiled code, as in the product. */

const HERE = '127.0.0.1';

let hasher: PasswordHasher;

function open(options: PasswordOptions): PasswordHasher {
  const program = join(dirname(inject('quorateMain')), '..', 'server/access/passwords-worker.js');
  return new PasswordHasher({ program: pathToFileURL(program), ...options });
}

beforeEach(() => {
  hasher = open({ cost: 4 });
});

afterEach(() => hasher.close());

test('each password gets a hash of its own, which etcd reads too', async () => {
  const passwords = ['one', 'one', 'zwölf'];
  const hashes = await Promise.all(passwords.map((password) => hasher.hash(password)));
  expect(new Set(hashes).size).toBe(3);
  for (const [i, hash] of hashes.entries()) {
    expect(hash).toMatch(/^\$2[ab]\$04\$.{53}$/);
    expect(loadBcrypt().compareSync(passwords[i] ?? '', hash ?? '')).toBe(true);
  }
});

test('a password is checked against hashes of any cost and of older versions', async () => {
  for (const cost of [4, 7]) {
    const hash = loadBcrypt().hashSync('zwölf', cost);
    for (const version of ['a', 'b', 'y']) {
      const text = hash.replace(/^\$2./, `$2${version}`);
      expect(await hasher.verify('zwölf', text, HERE)).toBe(true);
      expect(await hasher.verify('zwolf', text, HERE)).toBe(false);
    }
  }
});

test('the hash that stands for an unknown user takes as long as that of another one', async () => {
  const hash = await open({ cost: 5 }).hash('password');
  expect(decoyHash(hash ?? '').slice(0, 7)).toBe(hash?.slice(0, 7));
  expect(decoyHash('')).toMatch(/^\$2a\$10\$[./A-Za-z0-9]{53}$/);
  expect(await hasher.verify('password', decoyHash(hash ?? ''), HERE)).toBe(false);
});

test('when too many wait, the next is refused at once; the rest ends with the thread', async () => {
  const waiting = Array.from({ length: 33 }, () => hasher.hash('password'));
  expect(await hasher.hash('one too many')).toBeNull();
  expect(await waiting[0]).not.toBeNull();
  hasher.close();
  const outcomes = await Promise.allSettled(waiting);
  expect(outcomes.at(-1)).toMatchObject({ status: 'rejected' });
  await expect(hasher.hash('late')).rejects.toThrow('has ended');
});

test('a login does not wait for all new passwords, nor they for all logins', async () => {
  const order: string[] = [];
  const right = loadBcrypt().hashSync('right', 4);
  const hashes = Array.from({ length: 20 }, async () => {
    await hasher.hash('new');
    order.push('hash');
  });
  const logins = Array.from({ length: 20 }, async (_, i) => {
    await hasher.verify(`guess ${i}`, right, HERE);
    order.push('login');
  });
  await Promise.all([...hashes, ...logins]);
  expect(order.slice(0, 10).filter((each) => each === 'login').length).toBeGreaterThan(3);
  expect(order.slice(0, 10).filter((each) => each === 'hash').length).toBeGreaterThan(3);
});

test('a client that guesses holds up nobody at another address', async () => {
  const right = loadBcrypt().hashSync('right', 4);
  const guesses = Array.from({ length: 200 }, (_, i) => hasher.verify(`${i}`, right, '10.0.0.1'));
  let guessed = 0;
  for (const guess of guesses) void guess.then((isRight) => (guessed += isRight === false ? 1 : 0));
  expect(await hasher.verify('right', right, '10.0.0.2')).toBe(true);
  expect(guessed).toBeLessThan(5);
  const refused = (await Promise.all(guesses)).filter((isRight) => isRight === null);
  expect(refused).toHaveLength(135);
});

test('a service that logs in from a thousand places at once costs one check', async () => {
  const right = loadBcrypt().hashSync('right', 4);
  const logins = Array.from({ length: 1_000 }, () => hasher.verify('right', right, HERE));
  expect(new Set(await Promise.all(logins))).toEqual(new Set([true]));
});

test('a broken hash and one that takes for ever harm no other login', async () => {
  const impatient = open({ taskMsMax: 1_000 });
  const right = loadBcrypt().hashSync('right', 4);
  const broken = impatient.verify('right', `$2a$04$${'!'.repeat(53)}`, HERE);
  const endless = impatient.verify('right', decoyHash('$2a$31$'), HERE);
  const next = impatient.verify('right', right, HERE);
  await expect(broken).rejects.toThrow('bcrypt');
  await expect(endless).rejects.toThrow('took more than 1000 ms');
  expect(await next).toBe(true);
  impatient.close();
});
