import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MEMORY_VARIABLES, ownLaunch } from './launch.ts';

test('a member gets the variables for memory, and inherits no settings', () => {
  const { environment } = ownLaunch({ PATH: '/bin', QUORATE_NAME: 'a', ETCD_NAME: 'b' });
  expect(environment).toEqual({ ...MEMORY_VARIABLES, PATH: '/bin' });
});

test("the user's variables override ours", () => {
  const given = { MALLOC_ARENA_MAX: '8', NODE_OPTIONS: '--max-semi-space-size=64' };
  expect(ownLaunch(given).environment).toMatchObject({
    MALLOC_ARENA_MAX: '8',
    NODE_OPTIONS: '--max-semi-space-size=8 --max-semi-space-size=64',
  });
});

test.each(['packaging/Dockerfile', 'packaging/quorate.service', 'docs/reference/CLI.md'])(
  '%s has the same variables',
  (path) => {
    const line = Object.entries(MEMORY_VARIABLES).map((pair) => pair.join('='));
    expect(readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')).toContain(
      line.join(' '),
    );
  },
);
