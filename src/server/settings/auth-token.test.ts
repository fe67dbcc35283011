import { homedir } from 'node:os';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseAuthToken } from './auth-token.ts';

const file = fc.stringMatching(/^[\w./=-][\w ./=-]{0,20}[\w./-]$/);
const gap = fc.constantFrom('', ' ', '  ', '\n', '\r\n');
const quote = fc.constantFrom('', '"', "'");

test('jwt is read as written, in any order, with extra spaces, quotes and commas', async () => {
  const settings = fc.record({ publicKeyFile: file, privateKeyFile: file });
  await fc.assert(
    fc.property(settings, fc.nat(5), gap, quote, ({ publicKeyFile, privateKeyFile }, at, s, q) => {
      const items = [
        `${s}pub-key${s}=${s}${q}${publicKeyFile}${q}`,
        `${s}priv-key=${q}${privateKeyFile}${q}${s}`,
        'sign-method=ES256',
        `ttl=90s${s},`,
      ];
      const turned = [...items.slice(at % 4), ...items.slice(0, at % 4)];
      expect(parseAuthToken(`${s}jwt${s},${turned.join(',')}`)).toEqual({
        signMethod: 'ES256',
        publicKeyFile,
        privateKeyFile,
        ttlMs: 90_000,
      });
    }),
  );
});

test('any text is a setting, or one line says what is right', async () => {
  const word = fc.constantFrom(
    'jwt',
    'simple',
    'ttl',
    'pub-key',
    'sign-method',
    '=',
    ',',
    ' ',
    '5m',
  );
  const text = fc.oneof(
    fc.string(),
    fc.array(fc.oneof(word, fc.string({ maxLength: 3 }))).map((words) => words.join('')),
  );
  await fc.assert(
    fc.property(text, (given) => {
      try {
        const parsed = parseAuthToken(given);
        if (parsed !== 'simple') expect(parsed.signMethod).not.toBe('');
      } catch (error) {
        expect((error as Error).message).toMatch(/write|leave one out/);
      }
    }),
  );
});

test('~/ is the home directory, which no shell puts into a word', () => {
  const options = parseAuthToken('jwt,sign-method=HS256,priv-key=~/key');
  expect(options).toMatchObject({ privateKeyFile: `${homedir()}/key` });
});

test.each([
  ['', "'' is not a token type; write simple, or jwt,"],
  ['paseto', "'paseto' is not a token type"],
  ['simple,ttl=5m', "'simple' takes no settings"],
  ['jwt', 'needs sign-method'],
  ['jwt,sign-method=RS256,pubkey=a', "'pubkey' is not a setting of jwt; write pub-key"],
  ['jwt,sign-method=RS256,pub-key', 'pub-key has no value'],
  ['jwt,sign-method=RS256,sign-method=PS256', 'sign-method is given twice'],
  ['jwt,sign-method=RS256,ttl=5', "ttl: '5' is not a duration"],
  ['jwt,sign-method=RS256,ttl=1ms', "ttl: '1ms' is not a duration"],
])('%j is refused: %s', (text, reason) => {
  expect(() => parseAuthToken(text)).toThrow(reason);
});
