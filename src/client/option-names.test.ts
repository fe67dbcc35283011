import { expect, test } from 'vitest';
import { fetchMembers } from './admin/members.ts';
import { limitUser } from './admin/user-limits.ts';
import type { Clerk } from './clerk.ts';
import { MachineWorld } from './testing/machine-world.ts';

test('an unknown option is refused, with the closest known one', async () => {
  const world = new MachineWorld();
  await expect(world.clerk({ requestTimeoutMS: 1_000 } as object)).rejects.toThrow(
    'Clerk.connect: unknown option "requestTimeoutMS" (did you mean "requestTimeoutMs"?)',
  );
  const clerk = await world.clerk();
  await expect(clerk.range({ prefix: 'k', label: 'l' } as { prefix: string })).rejects.toThrow(
    'span: unknown option "label" (known are prefix, from, to)',
  );
  await expect(clerk.get('k', 'json' as never)).rejects.toThrow('get: options: expected an object');
  await expect(clerk.get('k', AbortSignal.abort() as never)).rejects.toThrow('expected { signal }');
});

test('a path of tls that needs a shell is refused', async () => {
  const connecting = new MachineWorld().clerk({ tls: { caFile: '~/ca.pem' } });
  await expect(connecting).rejects.toThrow('tls.caFile: the path begins with ~');
});

test.each<[string, (clerk: Clerk, odd: never) => Promise<unknown>, string]>([
  [
    'put',
    (clerk, odd) => clerk.put('k', 'v', odd),
    'seconds ttl TTL expiresIn EX NX ifAbsent leaseId laese',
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
])('%s refuses the options of other clients', async (what, call, names) => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  for (const name of names.split(' ')) {
    const { code, message } = await world.refusal(call(clerk, { [name]: 1 } as never));
    expect(`${code} ${message}`).toContain(`INVALID_ARGUMENT ${what}: unknown option "${name}"`);
  }
  expect(clerk.session).toBeNull();
});

test('known options, also undefined ones, are accepted', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  await world.run(clerk.put('k', 'v', { prevKv: true, timeout: undefined } as object));
  expect(await world.run(clerk.get('k'))).toBe('v');
  await using lock = await world.run(clerk.lock('l', { ttlMs: 9_000 }));
  await world.run(clerk.txn({ compares: [lock.condition], success: [{ range: 'k', limit: 1 }] }));
  await world.run(lock.release());
});

test('the functions for administration refuse unknown options', async () => {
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
