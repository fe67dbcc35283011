import { describe, expect, it } from 'vitest';
import { type Clerk, createClerk } from '../index.ts';
import { later, World } from '../testing/world.ts';
import type { ChannelFactory } from './channel.ts';

/** A clerk whose members list all addresses. `route` replaces the host of each new connection. */
function clerkOf(world: World, endpoints: string[], route?: () => string): Promise<Clerk> {
  const { clock, random, cluster } = world;
  const inner = cluster.channels();
  const memberUrls = route === undefined ? cluster.endpoints : [];
  const channels: ChannelFactory = {
    ...inner,
    open: (endpoint, handlers) =>
      inner.open(
        { ...endpoint, host: route?.() ?? endpoint.host },
        { ...handlers, onHello: (hello) => handlers.onHello({ ...hello, memberUrls }) },
      ),
  };
  return world.run(createClerk({ endpoints }, { clock, random, channels }));
}

describe('a clerk whose endpoints lead only to members that are cut off', () => {
  it('tries the members that it was told of', async () => {
    const world = new World();
    world.cluster.hinted = null;
    const clerk = await clerkOf(world, ['m2:1']);
    await world.run(clerk.put('k', 'v'));
    expect(world.cluster.store.text('k')).toBe('v');
  });

  it('also tries them if its own members take long to fail', async () => {
    const world = new World({ size: 5 });
    for (const index of [3, 4]) world.cluster.member(index).condition = 'mute';
    const clerk = await clerkOf(world, ['m4:1', 'm5:1']);
    await world.run(clerk.put('k', 'v', { timeoutMs: 20_000 }));
    expect(world.cluster.store.text('k')).toBe('v');
  });

  it('reconnects, because a load balancer may choose another member', async () => {
    const world = new World();
    world.cluster.hinted = null;
    const clerk = await clerkOf(world, ['balancer:1'], () => (world.cluster.opened ? 'm1' : 'm2'));
    await world.run(clerk.put('k', 'v'));
    expect(world.cluster.opened).toBe(2);
  });

  it('keeps its connection during an ordinary election', async () => {
    const world = new World();
    world.cluster.leader = null;
    const clerk = await clerkOf(world, ['m2:1']);
    const call = later(clerk.put('k', 'v'));
    await world.clock.advanceAsync(1_500);
    world.cluster.leader = 1;
    await world.run(call);
    expect(world.cluster.opened).toBe(1);
  });
});

it('a clerk reconnects at once if the member behind a balancer cannot forward', async () => {
  const world = new World();
  const clerk = await clerkOf(world, ['m1:1'], () => (world.cluster.opened > 2 ? 'm1' : 'm2'));
  await world.run(clerk.put('k', 'v', { timeoutMs: 500 }));
  expect(world.cluster.opened).toBe(4);
});
