import { expect, test } from 'vitest';
import { type Alarm, decodeAnswer, encodeCommand } from '../../api/index.ts';
import { put, text, txn } from '../../kv/testing/harness.ts';
import { footprintAdvice, footprintOf } from '../upkeep/footprint.ts';
import { refusalOf } from './admission.ts';

const quota = { refuses: () => false, keepsHistory: false, advice: [] };
const command = encodeCommand({ type: 'operation', session: null, operation: put('a', 'b') });

function codeOf(alarms: readonly Alarm[], leads: boolean): string | null {
  const refusal = refusalOf(command, { quota, alarms, level: 2, leads: () => leads });
  const answer = refusal && decodeAnswer(refusal);
  return answer?.type === 'error' ? answer.code : null;
}

test('only the leader refuses for an alarm: others may hear later that it was disarmed', () => {
  const alarms: Alarm[] = [{ memberId: 5n, kind: 'noSpace' }];
  expect([codeOf(alarms, true), codeOf(alarms, false)]).toEqual(['NO_SPACE', null]);
  expect(codeOf([], true)).toBe(null);
});

test('a leader keeps new steps out of the log until all members know them', () => {
  const operation = txn([], [{ type: 'increment', key: text('n'), by: 1 }]);
  const bytes = encodeCommand({ type: 'operation', session: null, operation });
  const [early, later] = [1, 2].map((level) =>
    refusalOf(bytes, { quota, alarms: [], level, leads: () => true }),
  );
  expect(early && decodeAnswer(early)).toMatchObject({ code: 'OVERLOADED' });
  expect(later).toBeNull();
});

test('a long key waits for level 3, but neither a long value nor a key that never fits', () => {
  const messageOf = (keyBytes: number, level: number): string | null => {
    const operation = put('k'.repeat(keyBytes), 'v'.repeat(2_000));
    const bytes = encodeCommand({ type: 'operation', session: null, operation });
    const refusal = refusalOf(bytes, { quota, alarms: [], level, leads: () => true });
    const answer = refusal && decodeAnswer(refusal);
    return answer?.type === 'error' ? `${answer.code} ${answer.message}` : null;
  };
  expect(messageOf(1_537, 2)).toMatch('OVERLOADED a key above 1536 bytes needs feature level 3');
  const others = [messageOf(1_537, 3), messageOf(1_536, 2), messageOf(65_537, 2)];
  expect(others).toEqual([null, null, null]);
});

test.each([
  [{ leases: 10 }, /raise --quota-backend-bytes$/],
  [{ leases: 10_000 }, /exceeded: Leases \(10000\) take about 90 % .*lease revoke'\)\. For/],
  [{ sessions: 1000, keptAnswerBytes: 600_000 }, /exceeded: Sessions \(1000\) .* each clerk/],
])('the refusal at the quota names what fills it: %o', (counts, words) => {
  const footprint = footprintOf({ leases: 0, sessions: 0, keptAnswerBytes: 0, ...counts });
  const full = { ...quota, refuses: () => true, advice: footprintAdvice(footprint, 1e6) };
  const answer = refusalOf(command, { quota: full, alarms: [], level: 7, leads: () => true });
  expect(answer && decodeAnswer(answer)).toMatchObject({ message: expect.stringMatching(words) });
});
