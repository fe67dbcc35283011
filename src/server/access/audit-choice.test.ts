import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isRecorded, SORTED_METHODS } from './audit-choice.ts';

const PROTO = new URL('../../../proto', import.meta.url).pathname;

/** The paths of all methods in the .proto files. */
function methods(): string[] {
  const files = readdirSync(PROTO, { recursive: true, encoding: 'utf8' });
  return files
    .filter((file) => file.endsWith('.proto'))
    .flatMap((file) => {
      const text = readFileSync(join(PROTO, file), 'utf8').replace(/\/\/.*$/gm, '');
      const name = /^package ([\w.]+);/m.exec(text)?.[1];
      return text.split(/^service /m).flatMap((service, at) => {
        const names = at === 0 ? [] : [...service.matchAll(/^\s+rpc (\w+)\s*\(/gm)];
        return names.map(([, method]) => `/${name}.${/^\w+/.exec(service)?.[0]}/${method}`);
      });
    });
}

const [ADMIN, WRITE] = (['admin', 'write'] as const).map(
  (level) => (method: string) => isRecorded(method, 'OK', level),
) as [(method: string) => boolean, (method: string) => boolean];

test('every method of the .proto files is sorted, and no other', () => {
  expect(methods().length).toBeGreaterThan(50);
  const served = SORTED_METHODS.filter((path) => !path.startsWith('/dashboard/'));
  expect(served.toSorted()).toEqual(methods().toSorted());
});

test('by default logins and what administrators do are kept', () => {
  const kept = methods().filter(ADMIN);
  const changes = [
    /Auth(enticate|Enable|Disable)|(User|Role)(?!Get|List|Limits)/,
    /Member(Add|Remove|Update|Promote)|ChangeMembers|MoveLeader|ChangeQuota/,
    /Alarm|Compact|Snapshot|Defragment/,
  ];
  const isChange = new RegExp(changes.map(({ source }) => source).join('|'));
  expect(kept).toEqual(methods().filter((method) => isChange.test(method)));
});

test('a higher level adds writes, and then reads; health checks are never kept', () => {
  const [put, range] = ['/etcdserverpb.KV/Put', '/etcdserverpb.KV/Range'];
  expect([ADMIN(put), WRITE(put), WRITE(range), isRecorded(range, 'OK', 'all')]).toEqual([
    false,
    true,
    false,
    true,
  ]);
  const kept = methods().filter((method) => isRecorded(method, 'OK', 'all'));
  expect(methods().filter((method) => !kept.includes(method))).toEqual([
    '/grpc.health.v1.Health/Check',
    '/grpc.health.v1.Health/Watch',
  ]);
});

test('a refused call is recorded at every level', () => {
  for (const method of methods().filter((each) => !each.includes('Health'))) {
    for (const outcome of ['PERMISSION_DENIED', 'UNAUTHENTICATED', 'INVALID_ARGUMENT']) {
      expect(isRecorded(method, outcome, 'admin'), method).toBe(true);
    }
    expect(isRecorded(method, 'UNAVAILABLE', 'admin'), method).toBe(ADMIN(method));
  }
});
