import { expect, test } from 'vitest';
import { votersOf } from '../../src/raft/index.ts';
import { FOUNDING_RULES } from '../../src/server/settings/options.ts';
import { RULES, type Rules, type Setup } from './model.ts';
import { LOST_WRITE, SECOND_CLUSTER, search } from './search.ts';

/*
 * Searches all short histories of up to four machines (docs/internals/decisions/0015). Each step
 * takes place in any group of machines, which covers starts, stops and partitions.
 */

/** Steps for three machines. Four machines get one less. Each step costs about ten times more. */
const DEPTH = Number(process.env['DEPTH'] ?? 3);

const SHAPES = [3, 4].flatMap((machines) =>
  [1, 2, 3, 4]
    .slice(0, machines)
    .flatMap((voters, at, all) =>
      all.slice(0, at + 1).map((founders) => ({ founders, voters, machines })),
    ),
);

test.for(SHAPES)(
  'no history breaks a promise: $founders founders, $voters voters, $machines machines',
  { timeout: 60 * 10 ** DEPTH },
  (shape) => {
    for (const rule of FOUNDING_RULES) {
      for (const mayJoin of [false, true]) {
        const setup = { ...shape, rule, mayJoin, rules: RULES };
        const { worlds, violation } = search(setup, DEPTH + 3 - shape.machines);
        expect(violation, `founding ${rule}, join ${mayJoin}`).toBeNull();
        expect(worlds).toBeGreaterThan(20);
      }
    }
  },
);

const THREE = { founders: 3, voters: 3, machines: 3, rule: 'all', mayJoin: false } as const;
const TWO = { founders: 2, voters: 2, rule: 'majority' } as const;

function without(rules: Partial<Rules>, setup: Partial<Setup>): readonly string[] | null {
  return search({ ...THREE, ...setup, rules: { ...RULES, ...rules } }, 5).violation;
}

function simpleFor(action: 'addVoter' | 'remove'): Partial<Rules> {
  return {
    withBothFounders: (change, members) =>
      change.type === 'simple' && change.change.action === action
        ? change
        : RULES.withBothFounders(change, members),
  };
}

test('by the rules of 0.2.0, one of two founders loses a write with its disk', () => {
  expect(without(simpleFor('addVoter'), TWO)).toEqual([
    'among ac, a promotes 3',
    'among a, a starts empty: found',
    LOST_WRITE,
  ]);
});

test('by the rules of 0.2.0, two empty founders of three serve an empty store', () => {
  const emptyStartOf: Rules['emptyStartOf'] = (answers, founder) =>
    RULES.emptyStartOf(answers, { ...founder, rule: 'majority' });
  expect(without({ emptyStartOf }, { mayJoin: true })).toEqual([
    'among a, a starts empty: wait',
    'among ab, b starts empty: found',
    'among ab, a starts empty: found',
    SECOND_CLUSTER,
  ]);
});

test.each<[string, string, Partial<Rules>, Partial<Setup>]>([
  [
    'a change back to the two founders is joint',
    LOST_WRITE,
    simpleFor('remove'),
    { ...TWO, voters: 3 },
  ],
  ['the removal of one of two founders is joint', LOST_WRITE, simpleFor('remove'), TWO],
  ['a founder that leaves a pair says so', LOST_WRITE, { reportedVoters: votersOf }, TWO],
  ['a blank founder checks the voters', LOST_WRITE, { blankVerdict: () => 'take' }, TWO],
  ['a founder learns its floor', LOST_WRITE, { emptyStartOf: () => ({ floorTerm: 0 }) }, {}],
  ['a listed member learns its floor', LOST_WRITE, { floorOf: () => 0 }, { founders: 1 }],
  ['a late member asks for a new id', LOST_WRITE, { prefersNewId: () => false }, { mayJoin: true }],
  [
    'never means never',
    SECOND_CLUSTER,
    { decide: (seeker, heard) => RULES.decide({ ...seeker, rule: 'all' }, heard) },
    { founders: 1, rule: 'never' },
  ],
])('without the rule "%s", %s', (_, broken, rules, setup) => {
  expect(without(rules, setup)?.at(-1)).toBe(broken);
});
