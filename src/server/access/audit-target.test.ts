import { describe, expect, test } from 'vitest';
import { encodeChangeMembers, encodeLimitUser } from '../../api/index.ts';
import { ETCD_EXCHANGES } from '../../etcd/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { rangeText, targetOf, textOf } from './audit-target.ts';

function target(method: string, request: object): string | undefined {
  const path = `/etcdserverpb.${method}`;
  return targetOf(path, ETCD_EXCHANGES.get(path)?.request.encode(request) ?? new Uint8Array());
}

const [a, b, value] = ['a', 'b', 'secret'].map(utf8Bytes);
const everything = Uint8Array.of(0);

test.each<[string, object, string | undefined]>([
  ['KV/Put', { key: a, value }, 'a'],
  ['KV/Range', { key: a, range_end: b }, '[a, b)'],
  ['KV/DeleteRange', { key: everything, range_end: everything }, '[\\x00, )'],
  ['KV/Compact', { revision: 7 }, 'revision 7'],
  ['Auth/UserAdd', { name: 'ann', password: 'secret' }, 'ann'],
  ['Auth/UserChangePassword', { name: 'ann', hashedPassword: 'secret' }, 'ann'],
  ['Auth/UserGrantRole', { user: 'ann', role: 'readers' }, 'ann, readers'],
  [
    'Auth/RoleGrantPermission',
    { name: 'readers', perm: { key: a, range_end: b } },
    'readers, [a, b)',
  ],
  ['Cluster/MemberRemove', { ID: 255n }, 'ff'],
  ['Cluster/MemberAdd', { peerURLs: ['http://h:1'] }, 'http://h:1'],
  ['Maintenance/Snapshot', {}, undefined],
])('%s (%#) names what it is about, and no secret', (method, request, expected) => {
  expect(target(method, request)).toBe(expected);
});

test('a transaction is about the keys of all its operations, without their values', () => {
  const put = (key: Uint8Array | undefined) => ({ request_put: { key, value } });
  const inner = { request_txn: { failure: [put(b)] } };
  const compare = [{ key: utf8Bytes('c'), value }];
  expect(target('KV/Txn', { compare, success: [put(a), put(a), inner] })).toBe('a, b');
  const many = Array.from({ length: 40 }, (_, i) => put(utf8Bytes(`k${i}`)));
  expect(target('KV/Txn', { success: many })).toMatch(/^k0, .*, k15, …$/);
});

test('the calls of the command line get a target too', () => {
  const limit = encodeLimitUser({ user: 'ann', limits: { watches: 3 } });
  expect(targetOf('/quorate.v1.Maintenance/LimitUser', limit)).toBe('ann');
  const path = '/quorate.v1.Maintenance/ChangeMembers';
  const remove = encodeChangeMembers({ type: 'remove', memberId: 255n });
  expect(targetOf(path, remove)).toBe('remove ff');
  expect(targetOf(path, Uint8Array.of(3, 99))).toBe(undefined);
});

describe('a key is text with escapes', () => {
  test.each([
    ['grüße/日本', 'grüße/日本'],
    ['a\\b\n\u0000', 'a\\\\b\\x0a\\x00'],
    ['\u202e', '\\xe2\\x80\\xae'],
    ['[a, b)', '\\x5ba,\\x20b)'],
  ])('%j: %s', (key, text) => {
    expect(textOf(utf8Bytes(key))).toBe(text);
    expect(textOf(key)).toBe(text);
  });

  test('also if it is no UTF-8', () => {
    expect(textOf(Uint8Array.of(0x61, 0xff, 0x5c))).toBe('a\\xff\\\\');
    expect(rangeText(Uint8Array.of(0xff), null)).toBe('\\xff');
  });
});
