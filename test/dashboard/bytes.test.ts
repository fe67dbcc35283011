import fc from 'fast-check';
import { expect, test } from 'vitest';
import { escaped, formatted, parseEscaped } from '../../web/bytes.ts';

const part = fc.oneof(
  fc.uint8Array({ maxLength: 3 }),
  fc
    .constantFrom('\\', 'x', '41', '\r\n', '\ufeff', '\ufffd', 'é', '😀')
    .map((text) => Buffer.from(text)),
);

test('any bytes survive the editor, and no invisible character reaches the page', () => {
  fc.assert(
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

test('the JSON view changes only white space', () => {
  const shown = (json: string): string =>
    String(Buffer.from(formatted(Buffer.from(json), 'JSON') ?? []));
  fc.assert(
    fc.property(fc.json(), (json) => {
      expect(JSON.stringify(JSON.parse(shown(json)))).toBe(json);
    }),
  );
  expect(shown('["\\ud800",1.0]')).toBe('[\n  "\\ud800",\n  1.0\n]');
});
