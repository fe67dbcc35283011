import { expect, test } from 'vitest';
import type { Message } from '../raft/index.ts';
import { ELECTION_TICKS, heartbeat, preVote, Solo } from '../raft/testing/solo.ts';
import { checkLaterVoter } from './later-voter.ts';

/** Member 2 sends the message to a sole voter that leads. */
function stops(message: Message, { isNewcomer = true, lag = 0 } = {}): boolean {
  const solo = new Solo({ voters: [1n] });
  solo.tick(2 * ELECTION_TICKS);
  try {
    checkLaterVoter(message, solo.raft, solo.raft.commitIndex - lag, () => isNewcomer);
    return false;
  } catch (error) {
    expect(error).toMatchObject({ finding: 'diverged' });
    return true;
  }
}

test('a sole voter stops if a member that it has never had campaigns or leads', () => {
  expect([preVote({ term: 1 }), heartbeat({ term: 1 })].map((it) => stops(it))).toEqual([
    true,
    true,
  ]);
});

test('it does not for a removed member, a question for its term, or a pending list', () => {
  const campaign = preVote({ term: 1 });
  expect(stops(campaign, { isNewcomer: false })).toBe(false);
  expect(stops(preVote({ term: 0 }))).toBe(false);
  expect(stops(campaign, { lag: 1 })).toBe(false);
});
