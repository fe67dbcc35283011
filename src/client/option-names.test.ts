import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { fetchMembers } from './admin/members.ts';
import { limitUser } from './admin/user-limits.ts';
import type { Clerk } from './clerk.ts';
import { MachineWorld } from './testing/machine-world.ts';

const warnings: string[] = [];

beforeEach(() => {
  warnings.length = 0;
  vi.spyOn(process, 'emitWarning').mockImplementation((said) => void warnings.push(String(said)));
});

afterEach(() => vi.restoreAllMocks());

test('an unknown option is named once, with the closest known one, and ignored', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk({ requestTimeoutMS: 1_000 } as object);
  for (let time = 0; time < 2; time++) {
    await world.run(clerk.put('k', 'v', { prevKV: true } as object));
    await world.run(clerk.range({ prefix: 'k', label: 'l' } as { prefix: string }));
    await world.run(clerk.get('k', { ttlMs: 5 } as object));
    await world.run(clerk.txn({ success: [{ put: 'k', value: 'v', note: 5 } as never] }));
  }
  expect(warnings.map((said) => said.replace('; it is ignored', ''))).toEqual([
    'Clerk.connect: unknown option "requestTimeoutMS" (did you mean "requestTimeoutMs"?)',
    'put: unknown option "prevKV" (did you mean "prevKv"?)',
    'span: unknown option "label" (known are prefix, from, to)',
    expect.stringMatching(/^get: unknown option "ttlMs" \(known are signal, /),
    expect.stringMatching(/^txn, put: unknown option "note" /),
  ]);
});

test.each<[string, (clerk: Clerk, odd: never) => Promise<unknown>, string]>([
  [
    'put',
    (clerk, odd) => clerk.put('k', 'v', odd),
    'ttl TTL expiresIn EX NX ifAbsent leaseId laese',
  ],
  ['append', (clerk, odd) => clerk.append('k', 'v', odd), 'ttlMs lease'],
  ['delete', (clerk, odd) => clerk.delete('k', odd), 'limit prevValue dryRun if_version'],
  [
    'span',
    (clerk, odd) => clerk.delete(Object.assign({ from: 'a' }, odd)),
    'end rangeEnd lt limit',
  ],
  ['txn, request', (clerk, odd) => clerk.txn(odd), 'compare comapres if then else sucess'],
  [
    'txn, put',
    (clerk, odd) => clerk.txn({ success: [Object.assign({ put: 'k', value: '' }, odd)] }),
    'ttl delete',
  ],
  [
    'txn, condition',
    (clerk, odd) => clerk.txn({ compares: [Object.assign({ key: 'k', version: 1 }, odd)] }),
    'op mod_revision',
  ],
  ['get', (clerk, odd) => clerk.get('k', odd), 'rev'],
  ['watch', (clerk, odd) => clerk.watch('k', odd), 'startRevision'],
  ['lock', (clerk, odd) => clerk.lock('l', odd), 'ttl'],
])('%s refuses what looks like a guard, a bound or an expiry', async (what, call, names) => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  for (const name of names.split(' ')) {
    const { code, message } = await world.refusal(call(clerk, { [name]: 1 } as never));
    expect(`${code} ${message}`).toContain(`INVALID_ARGUMENT ${what}: unknown option "${name}"`);
  }
  expect(clerk.session).toBeNull();
  expect(warnings).toEqual([]);
});

test('a value that JSON changes is named once', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  const harmless = { at: new Date(), gone: undefined, user: new (class User {})(), none: null };
  for (const value of [harmless, { a: [new Map()] }, new Map(), new Set(), [Number.NaN]]) {
    await world.run(clerk.put('k', value, { as: 'json' }));
  }
  expect(warnings.map((said) => /bring back (.*):/.exec(said)?.[1])).toEqual([
    'an instance of Map',
    'an instance of Set',
    'NaN',
  ]);
});

test('known options, also undefined ones, are not worth a warning', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  await world.run(clerk.put('k', 'v', { prevKv: true, timeout: undefined } as object));
  await using lock = await world.run(clerk.lock('l', { ttlMs: 9_000 }));
  await world.run(clerk.txn({ compares: [lock.condition], success: [{ range: 'k', limit: 1 }] }));
  await world.run(lock.release());
  expect(warnings).toEqual([]);
});

test('the strict functions refuse them', async () => {
  const endpoints = '127.0.0.1:1';
  const code = 'INVALID_ARGUMENT';
  const asked = fetchMembers({ endpoints, timeout: 5 } as { endpoints: string });
  const message = 'unknown option "timeout" (did you mean "timeoutMs"?)';
  await expect(asked).rejects.toMatchObject({ code, message });
  const limits = { watch: 5 } as object;
  await expect(limitUser({ endpoints }, 'ann', limits)).rejects.toMatchObject({
    code,
    message: 'limits: unknown option "watch" (did you mean "watches"?)',
  });
});
