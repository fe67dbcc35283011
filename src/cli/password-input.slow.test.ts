import { expect, test } from 'vitest';
import { passwordIn } from './password-input.ts';

// This needs POSIX, for its endless device.
test('an endless password file is refused', async () => {
  const file = { path: '/dev/zero', source: '--password-file' };
  await expect(passwordIn(file)).rejects.toThrow('4096 bytes');
});
