import { afterEach, beforeEach, expect, test } from 'vitest';
import { CLERK_LIMITS } from '../limits.ts';
import { later, World } from '../testing/world.ts';

const MAX = 500;
// The real limits hold hundreds of megabytes, which a test need not fill.
const limits: { queueRequestsMax: number; readsQueueMax: number } = CLERK_LIMITS;
const { queueRequestsMax, readsQueueMax } = CLERK_LIMITS;

beforeEach(() => void Object.assign(limits, { queueRequestsMax: MAX, readsQueueMax: MAX }));
afterEach(() => void Object.assign(limits, { queueRequestsMax, readsQueueMax }));

test.each(['put', 'get'] as const)('a %s beyond the queue is refused', async (what) => {
  const world = new World();
  world.cluster.leader = null;
  const clerk = await world.clerk({ requestTimeoutMs: 1_000_000 });
  const call = (): Promise<unknown> => (what === 'put' ? clerk.put('k', 'x') : clerk.get('k'));
  const calls = Array.from({ length: MAX }, () => later(call()));
  const refusal = await world.refusal(call());
  expect([refusal.code, refusal.outcome]).toEqual(['OVERLOADED', 'notApplied']);
  expect(refusal.message).toContain(`${MAX}`);
  world.cluster.leader = 0;
  await world.run(Promise.all(calls));
});
