import { expect, test } from 'vitest';
import { type Call, decodeCall, encodeCall } from './caller.ts';

test('commands of different users that come in turn keep their users', () => {
  const command = Uint8Array.of(7, 8, 9);
  const callers: Call['caller'][] = [
    { user: 'ann', revision: 1 },
    { user: 'anna', revision: 1 },
    { user: 'ann', revision: 300 },
    { user: '', revision: 1 },
    null,
  ];
  for (const caller of [...callers, ...callers.toReversed(), ...callers]) {
    for (let i = 0; i < 2; i++) {
      expect(decodeCall(encodeCall({ caller, command }))).toEqual({ caller, command });
    }
  }
  const whole = encodeCall({ caller: { user: 'ann', revision: 1 }, command: new Uint8Array(0) });
  for (let length = 0; length < whole.length; length++) {
    expect(() => decodeCall(whole.subarray(0, length))).toThrow();
  }
});

test('a Buffer that is used again does not give its next command the earlier user', () => {
  const callOf = (user: string): Uint8Array =>
    encodeCall({ caller: { user, revision: 1 }, command: Uint8Array.of(7) });
  const buffer = Buffer.from(callOf('eve'));
  expect(decodeCall(buffer).caller?.user).toBe('eve');
  buffer.set(callOf('bob'));
  expect(decodeCall(buffer).caller?.user).toBe('bob');
});
