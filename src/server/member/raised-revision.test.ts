import { expect, test, vi } from 'vitest';
import { silentLog } from '../../io/index.ts';
import { raisedRevision } from './raised-revision.ts';

test.each([
  ['right', 7, 1.8e12, 1.8e15, 0],
  ['unset', 7, 60_000, 1e9 + 7, 1],
  ['behind', 1.9e15, 1.8e12, 1.9e15 + 1e9, 1],
  ['centuries ahead', 7, 1e13, 1e9 + 7, 1],
])('the revision rises with a clock that is %s', (_, revision, wallMs, raised, warnings) => {
  const log = { ...silentLog, warn: vi.fn() };
  expect(raisedRevision(revision, { clock: { wallMs: () => wallMs }, log })).toBe(raised);
  expect(log.warn).toHaveBeenCalledTimes(warnings);
});
