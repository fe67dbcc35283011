import { expect, test } from 'vitest';
import { resolveConfig } from './config.ts';

function warningsOf(...preferredLeaders: string[]): readonly string[] {
  return resolveConfig({ name: 'x;y', preferredLeaders }).warnings;
}

test.each(['', 'a b', 'a=http://a:1', 'a,b'])("the preferred leader '%s' is refused", (name) => {
  expect(() => warningsOf('a', name)).toThrow(
    `--preferred-leaders: '${name}' is not a member name`,
  );
});

test.each(['a;b', 'http://a:2379'])("the preferred leader '%s' gets a warning", (name) => {
  expect(warningsOf(name)).toEqual([expect.stringContaining(`no member is called '${name}'`)]);
});

test('a real member and a future one get no warning', () => {
  expect(warningsOf('x;y', 'later')).toEqual([]);
});

test('the password of a URL is not shown', () => {
  expect(warningsOf('http://u:secret@a:1').join()).toMatch(/^(?!.*secret).*no member/);
  expect(() => warningsOf('http://u:secret=@a:1')).toThrow(/^(?!.*secret).*not a member name/);
});
