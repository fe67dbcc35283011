import { expect, test } from 'vitest';
import { Keys, mayUseReserve, SECTIONS, type Section } from './index.ts';

test("a worker's rows may use a full store's reserve, and a sender's may not", () => {
  const keys = new Keys('a/b', 'app/');
  const allowed = (Object.keys(SECTIONS) as Section[]).filter((section) =>
    mayUseReserve('put', `${keys.checkpointsOf('x.events', '1', section)}y.events/z`),
  );
  expect(allowed).toEqual(['retries', 'waits', 'steps']);
  expect(mayUseReserve('put', `${keys.noticesOf('x')}y`)).toBe(false);
  expect(mayUseReserve('delete', keys.noticesOf('x'))).toBe(true);
});
