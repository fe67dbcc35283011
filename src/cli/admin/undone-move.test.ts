import { expect, test } from 'vitest';
import type { ClusterMembers } from '../../client/index.ts';
import { undoingNote } from './undone-move.ts';

const members = ['a', 'b', 'c', 'd'].map((name, at) => ({
  memberId: BigInt(at + 1),
  name,
  role: name === 'd' ? 'learner' : 'voter',
})) as unknown as ClusterMembers['members'];

/** The note about a move to `c`, by the list of member `source`. */
function note(leaders: string[], source = { memberId: 3n, name: 'c' }): string | null {
  return undoingNote({ members }, 3n, { ...source, preference: { leaders, reasons: [] } });
}

test('a move to an unlisted member names the voters that will take over', () => {
  expect(note(['a', 'b', 'd'])).toContain('will undo this: c hands over to a or b once');
});

test("another member's list gives only a conditional note", () => {
  expect(note(['a'], { memberId: 1n, name: 'a' })).toContain('if c has the same list as a:');
});

test('a move lasts if the member is listed, or no voter is', () => {
  expect([note(['a', 'c']), note(['d', 'nobody']), note([])]).toEqual([null, null, null]);
});

test('a move lasts if the listed member prefers others', () => {
  const preference = { leaders: ['a'], reasons: ['a: its own list does not name it'] };
  expect(undoingNote({ members }, 3n, { memberId: 3n, name: 'c', preference })).toBeNull();
});
