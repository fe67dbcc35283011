import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeCall, encodeCommand } from '../../api/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import type { ReplicaStatus } from '../../replica/index.ts';
import { HeldCommands, HOLD_MS_MAX, RENEWAL_PAUSE_MS } from './held-commands.ts';

const TTL_MS = 10_000;

/** A member at which the user `busy` floods. */
class Flooded {
  readonly clock = new ManualClock();
  readonly held: HeldCommands;
  /** Commands that reached the replica. */
  readonly proposed: { id: number; waitedMs: number }[] = [];
  /** The times at which they did. */
  readonly entries = new Set<number>();
  readonly renewedMs = new Map<bigint, number>();
  role: ReplicaStatus['role'] = 'leader';
  sent = 0;

  constructor() {
    const status = () => ({ role: this.role }) as ReplicaStatus;
    const { clock } = this;
    const renewable = (lease: bigint) => {
      const renewedMs = this.renewedMs.get(lease);
      return renewedMs === undefined ? null : { ttlMs: TTL_MS, deadlineMs: renewedMs + TTL_MS };
    };
    this.held = new HeldCommands({
      replica: {
        status,
        logTimeMs: () => clock.nowMs(),
        propose: (answer, done) => {
          this.entries.add(clock.nowMs());
          done({ type: 'applied', answer });
        },
      },
      state: { machine: { renewable } },
      clock,
    });
    this.held.isFlooding = (user) => user === 'busy';
  }

  /** Renews a lease that was last renewed `ageMs` ago; null: it has ended. */
  renew(ageMs: number | null): void {
    const [id, sentMs] = [this.sent++, this.clock.nowMs()];
    const operation = { type: 'leaseKeepAlive', lease: BigInt(id + 1) } as const;
    if (ageMs !== null) this.renewedMs.set(operation.lease, sentMs - ageMs);
    this.held.propose(encodeCommand({ type: 'operation', session: null, operation }), () => {
      this.proposed.push({ id, waitedMs: this.clock.nowMs() - sentMs });
    });
  }

  /** Null is the cluster itself, and undefined a client that is not logged in. */
  send(user: string | null | undefined): void {
    const [id, sentMs] = [this.sent++, this.clock.nowMs()];
    const command = Uint8Array.of(8, 1);
    const caller = typeof user === 'string' ? { user, revision: 1 } : null;
    this.held.propose(user === undefined ? command : encodeCall({ caller, command }), () => {
      this.proposed.push({ id, waitedMs: this.clock.nowMs() - sentMs });
    });
  }
}

test("a flooding user's commands join the next command of another user", () => {
  const member = new Flooded();
  for (const user of ['busy', 'busy', 'calm']) {
    member.send(user);
    member.clock.advance(1);
  }
  expect(member.proposed.map(({ waitedMs }) => waitedMs)).toEqual([2, 1, 0]);
  expect(member.clock.timers).toBe(0);
});

test('a follower holds nothing, because it only refuses or forwards', () => {
  const member = new Flooded();
  member.role = 'follower';
  member.send('busy');
  expect(member.proposed).toHaveLength(1);
});

test('frequent keep-alives share their entries', () => {
  const member = new Flooded();
  for (let ms = 0; ms < 1_000; ms += 10) {
    member.renew(TTL_MS / 3);
    member.clock.advance(10);
  }
  expect([member.proposed.length, member.entries.size]).toEqual([100, 11]);
});

test('a loop that renews one lease after the other waits once', () => {
  const member = new Flooded();
  for (let renewed = 1; renewed <= 300; renewed++) {
    member.renew(TTL_MS / 3);
    while (member.proposed.length < renewed) member.clock.advance(1);
    member.clock.advance(1);
  }
  expect(member.proposed.filter(({ waitedMs }) => waitedMs > 0)).toHaveLength(1);
});

test('a keep-alive waits only while its lease is safe, and delays no other command', () => {
  const step = fc.record({
    what: fc.oneof(fc.nat(TTL_MS), fc.constantFrom(null, 'busy', 'calm')),
    pauseMs: fc.nat(RENEWAL_PAUSE_MS),
  });
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const member = new Flooded();
      for (const { what, pauseMs } of steps) {
        if (typeof what === 'string') member.send(what);
        else member.renew(what);
        member.clock.advance(pauseMs);
      }
      member.clock.advance(RENEWAL_PAUSE_MS);
      expect(member.proposed.map(({ id }) => id)).toEqual([...steps.keys()]);
      for (const [id, { what }] of steps.entries()) {
        const isSafe = typeof what === 'number' && what <= TTL_MS / 2;
        const waitMs = isSafe ? RENEWAL_PAUSE_MS : what === 'busy' ? HOLD_MS_MAX : 0;
        expect(member.proposed[id]?.waitedMs).toBeLessThanOrEqual(waitMs);
      }
    }),
  );
});

test('a member that closes holds nothing', () => {
  const member = new Flooded();
  member.send('busy');
  member.held.close();
  member.send('busy');
  expect([member.proposed.length, member.clock.timers]).toEqual([2, 0]);
});

test('commands arrive once and in order; only those of a flood wait, and not for long', () => {
  const step = fc.record({
    user: fc.constantFrom('busy', 'busy', 'calm', null, undefined),
    role: fc.constantFrom('leader', 'leader', 'follower'),
    pauseMs: fc.nat(HOLD_MS_MAX),
  });
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const member = new Flooded();
      for (const { user, role, pauseMs } of steps) {
        member.role = role;
        member.send(user);
        member.clock.advance(pauseMs);
      }
      member.clock.advance(HOLD_MS_MAX);
      expect(member.proposed.map(({ id }) => id)).toEqual([...steps.keys()]);
      for (const { id, waitedMs } of member.proposed) {
        expect(waitedMs).toBeLessThanOrEqual(steps[id]?.user === 'busy' ? HOLD_MS_MAX : 0);
      }
    }),
  );
});
