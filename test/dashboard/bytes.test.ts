import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { boundary, escaped, formatOf, formatted, parseEscaped, tokensOf } from '../../web/bytes.ts';

const part = fc.oneof(
  fc.uint8Array({ maxLength: 3 }),
  fc
    .constantFrom('\\', 'x', '41', '\r\n', '\ufeff', '\ufffd', 'é', '😀')
    .map((text) => Buffer.from(text)),
);

test('any bytes survive the editor, and no invisible character reaches the page', async () => {
  await fc.assert(
    fc.property(fc.array(part), (parts) => {
      const bytes = new Uint8Array(Buffer.concat(parts));
      expect(parseEscaped(escaped(bytes, true))).toEqual(bytes);
      expect(escaped(bytes, false)).not.toMatch(/\p{C}/u);
    }),
  );
  expect(escaped(Buffer.from('\\x41'), false)).toBe('\\x5cx41');
});

test('a typed lone surrogate is refused instead of replaced', () => {
  expect(() => parseEscaped('\ud800')).toThrow('lone surrogate');
});

test('the JSON view changes only white space', async () => {
  const shown = (json: string): string =>
    String(Buffer.from(formatted(Buffer.from(json), 'JSON') ?? []));
  await fc.assert(
    fc.property(fc.json(), (json) => {
      expect(JSON.stringify(JSON.parse(shown(json)))).toBe(json);
    }),
  );
  expect(shown('["\\ud800",1.0]')).toBe('[\n  "\\ud800",\n  1.0\n]');
});

test('colors change no byte of JSON, wherever it is cut', async () => {
  await fc.assert(
    fc.property(fc.json({ stringUnit: 'grapheme' }), fc.nat(200), (json, at) => {
      const whole = formatted(Buffer.from(`[${json},1e400,-0.10]`), 'JSON') as Uint8Array;
      const start = Buffer.from(whole.subarray(0, boundary(whole, at)));
      expect(Buffer.concat(tokensOf(start).map(({ bytes }) => bytes))).toEqual(start);
    }),
  );
});

test('a value opens in the format that suits it', () => {
  const values = [' {"a":1}', '[section]\r\n', '42', '', '\0\x01\x02a'];
  const formats = values.map((value) => formatOf(Buffer.from(value)));
  expect(formats).toEqual(['JSON', 'Text', 'Text', 'Text', 'Bytes']);
});
