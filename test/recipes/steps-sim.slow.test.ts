import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import * as scopes from '../../src/client/coordination/scopes.ts';
import { FULL, GIVEN_SEEDS, seedsOr } from '../../src/io/testing/variables.ts';
import { CheckpointStore } from '../../src/recipes/queue/steps/checkpoint-store.ts';
import { OutcomeOrder } from '../../src/recipes/queue/steps/outcome-order.ts';
import * as failedRuns from '../../src/recipes/queue/worker/failed-runs.ts';
import { simulate } from '../../src/sim/app/index.ts';
import { generatedHandlers } from './generated-handlers.ts';

/** `SEED=1-20` runs 5,000 handlers. The seed chooses the size, so that a failure replays. */
const SMALL_SEED = 1_000;
const TINY_SEED = 2_000;
const seeds = FULL ? seedsOr(20) : seedsOr(1, TINY_SEED);

beforeEach(() => void vi.spyOn(process, 'emitWarning').mockImplementation(() => {}));
afterEach(() => void vi.clearAllMocks().restoreAllMocks());

test.each(seeds)('generated handlers end like their plain function with SEED=%i', async (seed) => {
  expect(await verdictOf(seed)).toBe('right');
});

/** A failed check would have its faults shortened, which takes minutes. */
async function verdictOf(seed: number): Promise<string> {
  const { check, ...world } = generatedHandlers(
    seed < SMALL_SEED ? 250 : seed < TINY_SEED ? 50 : 20,
  );
  let verdict = 'not checked';
  await simulate({
    ...world,
    seeds: [seed],
    async check(context) {
      // A seed also has rehearsals. The first failure counts.
      if (verdict !== 'right' && verdict !== 'not checked') return;
      verdict = await Promise.resolve(check?.(context)).then(() => 'right', String);
    },
  });
  return verdict;
}

const { postpone, Postponement } = failedRuns;
const { write } = CheckpointStore.prototype;

const BUGS: [name: string, verdict: RegExp, plant: () => void][] = [
  [
    'a replay in another order',
    /another winner/,
    () => vi.spyOn(OutcomeOrder.prototype, 'load').mockImplementation(() => {}),
  ],
  [
    'a first error that counts as final',
    /differs/,
    () => vi.spyOn(failedRuns, 'mayRetry').mockResolvedValue(false),
  ],
  [
    'a final failure that is not stored',
    /differs/,
    () =>
      vi.spyOn(CheckpointStore.prototype, 'write').mockImplementation(function (
        this: CheckpointStore,
        steps,
        conditions,
      ) {
        return write.call(this, steps.slice(0, 1), conditions);
      }),
  ],
  [
    'a suspension that misses a new event',
    /stuck/,
    () =>
      vi
        .spyOn(failedRuns, 'postpone')
        .mockImplementation(async (context, taken, { dueMs, suspension }) => {
          // A slow write widens the window.
          await new Promise((resolve) => setTimeout(resolve, 100));
          return await postpone(
            context,
            taken,
            new Postponement(dueMs, suspension && { ...suspension, eventsRevision: 2 ** 50 }),
          );
        }),
  ],
  [
    'a suspension inside a lock',
    /stuck|still held/,
    () => {
      const { scopesSince } = scopes;
      vi.spyOn(scopes, 'scopesSince').mockImplementation((mark) =>
        scopesSince(mark).filter(({ what }) => !what.startsWith('lock')),
      );
    },
  ],
];

test.each(FULL || GIVEN_SEEDS ? BUGS : [])('they reveal %s', async (_, verdict, plant) => {
  plant();
  let found = '';
  for (let seed = SMALL_SEED; seed < SMALL_SEED + 20 && !verdict.test(found); seed++)
    found = await verdictOf(seed);
  expect(found).toMatch(verdict);
});
