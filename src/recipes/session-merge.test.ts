import { expect, test } from 'vitest';
import { merged } from './session-merge.ts';

const EDITED = { user: 'ann', seen: 1 };

test.each([
  ['an earlier logout wins over an edit', 1, {}, EDITED, {}],
  ['a later edit undoes no logout', 3, EDITED, {}, {}],
  ['an earlier logout undoes no other login', 1, {}, { user: 'bob' }, { user: 'bob' }],
])('inside one field, %s', (_, startMs, mine, theirs, wanted) => {
  const stored = { endMs: 9, session: { passport: theirs }, changedMs: { passport: 2 } };
  const sessions = { before: { passport: { user: 'ann' } }, after: { passport: mine } };
  const result = merged(stored, { ...sessions, startMs, endMs: 9, spareMs: 0 }) ?? stored;
  expect(result.session).toEqual({ passport: wanted });
});
