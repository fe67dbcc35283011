import { expect, onTestFinished, test, vi } from 'vitest';
import type { MemberReply } from '../../../api/index.ts';
import { PeerPorts } from '../../world/peer-ports.ts';
import type { SimMember } from '../../world/sim-member.ts';
import { changeOnce } from '../../world/single-calls.ts';
import { drawPlan } from '../plan.ts';
import type { Stage } from '../stage.ts';
import { setSequel } from './replacement.ts';
import { awaitStep, hasLife, kill, recordAt } from './sequel-steps.ts';

/** Enough for an empty member to end its search, and for two of them to begin a cluster. */
const ALONE_MS = 10_000;
const SEEDS = [1, 2, 3];

async function remove(stage: Stage, leaver: SimMember, at: SimMember): Promise<void> {
  const client = stage.world.process('operator', { offsetMs: 0, rate: 1 });
  const route = { client, place: 'operator', host: at.name };
  const again = (reply: MemberReply | null): void => {
    if (reply?.type === 'changed') return;
    changeOnce(stage.clients, route, { type: 'remove', memberId: leaver.id }, again);
  };
  again(null);
  leaver.leave();
  await awaitStep(stage, 'a member is removed', () => recordAt(at, leaver.name) === undefined);
  client.kill();
}

/** Two of three founders have lost their disks. The removed one asks for terms, but is cut off. */
async function withRemovedFounder(seed: number) {
  const plan = { ...drawPlan(seed), members: 3, founders: 3, founding: 'majority' } as const;
  const stage = setSequel(plan, { trace: null, planted: {} });
  const { world, peers } = stage;
  const founders = [...stage.members];
  onTestFinished(() => kill(founders));
  const [keeper, removed, wiped] = founders as [SimMember, SimMember, SimMember];
  for (const member of founders) member.start();
  await awaitStep(stage, 'a new cluster gets its life', () => founders.every(hasLife));
  kill([removed]);
  await remove(stage, removed, keeper);
  kill([wiped]);
  const setLink = (how: 'cut' | 'restore'): void => {
    peers[how](keeper.id, removed.id);
    peers[how](removed.id, keeper.id);
  };
  setLink('cut');
  removed.wipe();
  wiped.wipe();
  removed.start();
  await world.run(ALONE_MS);
  expect(removed.state).toBe('starting');
  return {
    removed,
    async meetKeeper(): Promise<void> {
      setLink('restore');
      await world.run(ALONE_MS);
    },
    /** Leaves the two empty founders alone. True if they elect a leader. */
    async foundAgain(): Promise<boolean> {
      kill([keeper]);
      wiped.start();
      return await world.run(ALONE_MS, () => removed.isLeader || wiped.isLeader);
    },
  };
}

test.each(SEEDS)('an empty founder stops if the members do not list it (seed %i)', async (seed) => {
  const { removed, meetKeeper, foundAgain } = await withRemovedFounder(seed);
  await meetKeeper();
  expect(await foundAgain()).toBe(false);
  expect(removed.state).toBe('down');
});

test.each(SEEDS)('a refused link alone keeps it from founding (seed %i)', async (seed) => {
  const { meetKeeper, foundAgain } = await withRemovedFounder(seed);
  const ask = vi.spyOn(PeerPorts.prototype, 'ask').mockResolvedValue(null);
  onTestFinished(() => ask.mockRestore());
  await meetKeeper();
  expect(await foundAgain()).toBe(false);
});

// This limit of `--founding majority` (decision 0015) is the control for the tests above.
test.each(SEEDS)('if nobody tells it, it founds a second cluster (seed %i)', async (seed) => {
  const { foundAgain } = await withRemovedFounder(seed);
  expect(await foundAgain()).toBe(true);
});
