import { describe, expect, it } from 'vitest';
import { CLERK_LIMITS } from '../limits.ts';
import type { Endpoint } from './endpoint.ts';
import { Roster } from './roster.ts';

const FIRST = { uint32: () => 0, bytes: () => new Uint8Array(16) };

function placeOf(index: number): Endpoint {
  return { host: `m${index}`, port: 1, tls: false };
}

function rosterOf(count: number, discover = true): Roster {
  const endpoints = Array.from({ length: count }, (_, index) => placeOf(index));
  return new Roster({ endpoints, discover, random: FIRST });
}

function rounds(roster: Roster, count: number, nowMs: number): string[] {
  return Array.from({ length: count }, () => {
    const place = roster.next(nowMs);
    roster.used(place);
    return place.text;
  });
}

describe('the roster', () => {
  it('goes round all members, the longest unused one first', () => {
    expect(rounds(rosterOf(3), 5, 0)).toEqual(['m0:1', 'm1:1', 'm2:1', 'm0:1', 'm1:1']);
  });

  it('starts anywhere: many clerks do not all begin at the same member', () => {
    const endpoints = [0, 1, 2].map(placeOf);
    const starts = [0, 1, 2].map((number) => {
      const random = { ...FIRST, uint32: () => number };
      return new Roster({ endpoints, discover: true, random }).next(0).text;
    });
    expect(starts).toEqual(['m0:1', 'm1:1', 'm2:1']);
  });

  it('leaves out who failed lately, unless all did', () => {
    const roster = rosterOf(3);
    roster.failed(roster.next(0), 0);
    expect(rounds(roster, 3, 500)).toEqual(['m1:1', 'm2:1', 'm1:1']);
    expect(rounds(roster, 1, CLERK_LIMITS.failedRecentlyMs)).toEqual(['m0:1']);
    for (let index = 0; index < 3; index++) roster.failed(roster.next(2_000), 2_000);
    expect(new Set(rounds(roster, 3, 2_000)).size).toBe(3);
  });

  it('finds a hinted leader by its id where it said hello, whatever it advertises', () => {
    const roster = rosterOf(3, false);
    const [, second] = [roster.next(0), roster.next(0)];
    roster.met(second, 9n);
    const hint = { memberId: 9n, clientUrls: ['http://elsewhere:5'] };
    expect(roster.find(hint, 0)).toBe(second);
    roster.failed(second, 0);
    expect(roster.find(hint, 10)).toBeNull();
    roster.served(second);
    expect(roster.find(hint, 10)).toBe(second);
  });

  it('follows one hint to a member that failed before the last leader did', () => {
    const roster = rosterOf(3, false);
    const first = roster.next(0);
    roster.met(first, 9n);
    roster.served(first);
    roster.failed(first, 0);
    const second = roster.next(0);
    roster.served(second);
    const hint = { memberId: 9n, clientUrls: [] };
    expect(roster.find(hint, 400)).toBeNull();
    roster.failed(second, 500);
    expect(roster.find(hint, 510)).toBe(first);
    roster.failed(first, 520);
    roster.failed(second, 530);
    expect(roster.find(hint, 540)).toBeNull();
  });

  it('learns members from hints only if it may, and skips addresses it cannot use', () => {
    const hint = { memberId: 9n, clientUrls: ['ftp://x:1', 'http://m.1:5', 'http://new:5'] };
    expect(rosterOf(1, false).find(hint, 0)).toBeNull();
    const roster = rosterOf(1);
    expect(roster.find(hint, 0)).toMatchObject({ text: 'new:5', configured: false });
    expect(rounds(roster, 2, 0).sort()).toEqual(['m0:1', 'new:5']);
    expect(roster.find({ memberId: 9n, clientUrls: [] }, 0)).toBeNull();
  });

  it('does not follow a hint out of TLS', () => {
    const endpoints = [{ host: 'm0', port: 1, tls: true }];
    const roster = new Roster({ endpoints, discover: true, random: FIRST });
    const hint = { memberId: 9n, clientUrls: ['http://new:5'] };
    expect(roster.find(hint, 0)).toBeNull();
    const secure = { memberId: 9n, clientUrls: ['http://new:5', 'https://new:5'] };
    expect(roster.find(secure, 0)).toMatchObject({ text: 'https://new:5' });
  });

  it('asks members that it was only told of when all others have failed', () => {
    const roster = rosterOf(2);
    roster.learn(['http://new:5', 'http://m0:1', 'no url']);
    expect(new Set(rounds(roster, 4, 0))).toEqual(new Set(['m0:1', 'm1:1']));
    for (let at = 0; at < 2; at++) {
      const place = roster.next(0);
      roster.used(place);
      roster.failed(place, 0);
    }
    expect(roster.next(0).text).toBe('new:5');
  });

  it.each([5, 100])('asks its endpoint and the present members after %i replacements', (count) => {
    const roster = rosterOf(1);
    const listFrom = (first: number): string[] => [0, 1, 2].map((n) => `m${first + n}:1`);
    for (let first = 0; first <= count; first++) {
      roster.learn(listFrom(first), true);
      const memberId = BigInt(first + 1);
      const leader = roster.find({ memberId, clientUrls: listFrom(first) }, 0);
      if (leader !== null) roster.met(leader, memberId);
    }
    const asked = Array.from({ length: 5 }, () => {
      const place = roster.next(0);
      roster.used(place);
      roster.failed(place, 0);
      return place.text;
    });
    expect(asked.slice(0, 4)).toEqual(['m0:1', ...listFrom(count)]);
    // The former members come last.
    expect(new Set(asked).size).toBe(5);
  });

  it('keeps asking the members that a lagging follower does not list', () => {
    const roster = rosterOf(2);
    roster.find({ memberId: 9n, clientUrls: ['http://new:5'] }, 0);
    roster.learn(['http://m0:1']);
    expect(rounds(roster, 3, 0)).toEqual(['m0:1', 'm1:1', 'new:5']);
  });

  it('forgets learnt members rather than growing without bound, never configured ones', () => {
    const roster = rosterOf(2);
    for (let port = 1; port <= 500; port++) {
      const memberId = BigInt(1_000 + port);
      const place = roster.find({ memberId, clientUrls: [`http://new:${port}`] }, 0);
      expect(place?.text).toBe(`new:${port}`);
    }
    const known = new Set(rounds(roster, 1_000, 0));
    expect(known.size).toBe(CLERK_LIMITS.endpointsMax);
    expect([known.has('m0:1'), known.has('m1:1'), known.has('new:500')]).toEqual([
      true,
      true,
      true,
    ]);
  });

  it('a member that does not answer where it was is looked for where the hint says', () => {
    const roster = rosterOf(2);
    const place = roster.next(0);
    const hint = { memberId: 5n, clientUrls: ['http://m0:1', 'http://moved:7'] };
    roster.met(place, 5n);
    expect(roster.find(hint, 0)).toBe(place);
    roster.failed(place, 0);
    const moved = roster.find(hint, 10);
    expect(moved).toMatchObject({ text: 'moved:7' });
    if (moved !== null) roster.failed(moved, 10);
    expect(roster.find(hint, 20)).toBeNull();
  });

  it('a member that moved is looked for at its new address only', () => {
    const roster = rosterOf(2);
    const first = roster.next(0);
    roster.used(first);
    const second = roster.next(0);
    roster.met(first, 5n);
    roster.met(second, 5n);
    expect(roster.find({ memberId: 5n, clientUrls: [] }, 0)).toBe(second);
    expect(first.memberId).toBeNull();
  });
});
