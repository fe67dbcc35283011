import { expect, onTestFinished, test } from 'vitest';
import { drawPlan } from '../plan.ts';
import { setStage } from '../stage.ts';
import type { SimMember } from '../world/sim-member.ts';
import { proveLiveness, proveNothingHeld } from './liveness.ts';

/** A sole member with a slow disk, small segments and quick elections, and one clerk. */
function soleMember() {
  const changes = { members: 1, faults: [], quiet: true, watchers: 0, holders: 1, access: false };
  const clerk = { name: 'c1', session: null, work: 'appends', sessionTtlMs: null } as const;
  const plan = {
    ...drawPlan(1, changes),
    timing: { tickMs: 10, heartbeatMs: 50, electionTimeoutMs: 200, requestTimeoutMs: 5_000 },
    skewMax: 0,
    disk: { baseMs: 20, jitterMs: 1 },
    segmentBytes: 32 * 1024,
    compaction: { entriesMax: 10_000, bytesMax: 64 * 1024 * 1024 },
    clerks: [{ ...clerk, concurrency: 1, thinkMs: 5, timeoutMs: 20_000, valueBytes: 8 }],
    etcdClients: [],
  };
  const stage = setStage(plan, { trace: null, planted: {}, recording: null });
  const actors = [...stage.members, ...stage.clerks];
  for (const actor of actors) actor.start();
  onTestFinished(() => {
    for (const actor of actors) actor.process?.kill();
  });
  return { stage, member: stage.members[0] as SimMember };
}

test('a member may read its log for longer than an election may take', async () => {
  const { stage, member } = soleMember();
  expect(await stage.world.run(120_000, () => member.device.image.paths().length > 50)).toBe(true);
  member.crash({ type: 'kill' });
  member.start();
  expect(await stage.world.run(4_000, () => member.state === 'up')).toBe(false);
  member.crash({ type: 'kill' });
  expect((await proveLiveness(stage)).size).toBeGreaterThan(0);
});

/** Stops at the moment when the idle leader proposes the end of a lease. */
async function atExpiry() {
  const { stage, member } = soleMember();
  for (const holder of stage.holders) holder.start();
  expect(await stage.world.run(60_000, () => stage.replay.leases > 0)).toBe(true);
  for (const holder of stage.holders) holder.stop();
  for (const clerk of stage.clerks) clerk.process?.kill();
  await stage.world.run(500);
  expect(member.member?.parked).toBe(0);
  expect(await stage.world.run(30_000, () => member.member?.parked === 1)).toBe(true);
  return { stage, member };
}

test('the entry that an idle leader is just committing is no held command', async () => {
  const { stage, member } = await atExpiry();
  await expect(proveNothingHeld(stage, [member])).resolves.toBeUndefined();
});

test('a command that stays is a held one', async () => {
  const { stage, member } = await atExpiry();
  member.device.stall(10_000);
  await expect(proveNothingHeld(stage, [member])).rejects.toThrow('m1 holds');
});
