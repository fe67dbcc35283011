import { expect } from 'vitest';
import { shown } from './comparable.ts';

/*
 * The calls of auth.ts that etcd 3.4.23 answers differently when login is required, with reasons.
 * The newest etcd answers as we do, except where the reason begins with "On purpose".
 * docs/reference/ETCD.md lists those.
 */

/** The caller. `nobody` sends no token, and `stranger` sends an unknown one. */
export type Who = 'eve' | 'ann' | 'nobody' | 'stranger' | 'root';

interface Difference {
  /** The callers that get a different answer, by case title. */
  readonly cases: Readonly<Record<string, string>>;
  /**
   * - `open`: what root gets; we refuse
   * - `worded`: the refusal that we give, with the status UNKNOWN and `auth: ` before the text
   * - otherwise the answer itself
   */
  readonly etcd: 'open' | 'worded' | object | string;
  readonly why: string;
}

const EVERYBODY = 'eve ann nobody stranger';
const INVALID_TOKEN = { code: 16, text: 'etcdserver: invalid auth token' };

const DIFFERENCES: readonly Difference[] = [
  {
    cases: { 'Txn of nothing': 'nobody' },
    etcd: 'open',
    why: 'On purpose: a caller without a login learns nothing, not even the revision.',
  },
  {
    cases: { 'Txn: put w1, prev_kv': 'ann', 'Txn: put b1, lease of x2': 'ann' },
    etcd: 'open',
    why: 'Since 3.4.44 a put in a transaction needs what it needs alone.',
  },
  {
    cases: {
      'Txn in a Txn: put b1': 'eve nobody',
      'Txn in a Txn: put x1': 'eve ann nobody',
      'Txn in a Txn: range x1': 'eve ann nobody',
      'Txn in a Txn: delete x9': 'eve ann nobody',
    },
    etcd: 'open',
    why: 'Since 3.4.42 inner transactions are checked (CVE-2026-33343).',
  },
  {
    cases: {
      LeaseGrant: 'nobody',
      'LeaseRevoke of no keys': 'nobody',
      'LeaseKeepAlive of no keys': 'nobody stranger',
      'LeaseKeepAlive of b2': 'eve nobody stranger',
      'LeaseKeepAlive of x2': EVERYBODY,
      'LeaseTimeToLive of x2': 'nobody stranger',
      LeaseLeases: EVERYBODY,
      MemberList: 'nobody stranger',
      'Alarm: list': 'nobody',
      'Alarm: raise': 'eve ann nobody',
      'Alarm: disarm': 'eve ann nobody',
      Status: 'nobody stranger',
      MoveLeader: EVERYBODY,
      Compact: 'eve ann nobody',
    },
    etcd: 'open',
    why: 'Since 3.4.42 these calls are checked (CVE-2026-33413).',
  },
  {
    cases: {
      'LeaseTimeToLive of x2, keys': EVERYBODY,
      'LeaseTimeToLive of b2, keys': 'eve nobody stranger',
    },
    etcd: 'open',
    why: 'Since 3.4.26 the keys of a lease are shown only to users who may read them.',
  },
  {
    cases: { 'Watch from r1': 'ann' },
    etcd: 'open',
    why: 'Since 3.5.33 a watch from a key on needs the right to all those keys.',
  },
  {
    cases: {
      'Alarm: list': 'stranger',
      'Alarm: raise': 'stranger',
      'Alarm: disarm': 'stranger',
      Defragment: EVERYBODY,
      Hash: EVERYBODY,
      HashKV: EVERYBODY,
      Snapshot: EVERYBODY,
    },
    etcd: 'worded',
    why: 'Since 3.6 these calls are refused like all others.',
  },
  {
    cases: { 'Observe b': 'eve nobody stranger', 'Observe x': EVERYBODY },
    etcd: 'ended',
    why: 'On purpose: etcd ends the stream with OK. Here the client hears the reason.',
  },
  {
    cases: { 'a token after authentication was switched off': 'root' },
    etcd: INVALID_TOKEN,
    why: 'Since 3.4.28 tokens are ignored then.',
  },
  {
    cases: { 'a login beside a token that ended': 'root' },
    etcd: INVALID_TOKEN,
    why: 'Since 3.5 a login needs no valid token.',
  },
  {
    cases: { 'a token behind "Bearer "': 'root' },
    etcd: INVALID_TOKEN,
    why: 'Since 3.5.32 the word is cut off.',
  },
];

/** The expected refusal, by caller. */
const REFUSALS: Readonly<Record<string, { readonly code: number; readonly text: string }>> = {
  eve: { code: 7, text: 'etcdserver: permission denied' },
  ann: { code: 7, text: 'etcdserver: permission denied' },
  nobody: { code: 3, text: 'etcdserver: user name is empty' },
  stranger: INVALID_TOKEN,
};

export interface Answers {
  readonly title: string;
  readonly who: Who;
  readonly etcd: unknown;
  readonly ours: unknown;
  /** Repeats the call as root on our side, so both sides have executed it. */
  readonly oursToRoot: () => Promise<unknown>;
}

const met = new Set<string>();

/** Listed differences that no call has shown. */
export function unmet(): string[] {
  const listed = DIFFERENCES.flatMap(({ cases }) =>
    Object.entries(cases).flatMap(([title, by]) => by.split(' ').map((who) => `${title}: ${who}`)),
  );
  return listed.filter((each) => !met.has(each));
}

/** Fails unless the answers differ exactly where the table says so. */
export async function compare({ title, who, etcd, ours, oursToRoot }: Answers): Promise<void> {
  const at = `${title}, asked by ${who}`;
  const listed = DIFFERENCES.find(({ cases }) => cases[title]?.split(' ').includes(who));
  if (listed === undefined) return void expect(ours, at).toEqual(etcd);
  met.add(`${title}: ${who}`);
  expect(ours, `${at}: no difference any more: ${listed.why}`).not.toEqual(etcd);
  const refusal = REFUSALS[who];
  if (refusal !== undefined) expect(shown(ours), at).toContain(refusal.text);
  if (listed.etcd === 'open') expect(await oursToRoot(), `${at}: as root`).toEqual(etcd);
  else if (listed.etcd !== 'worded') expect(etcd, at).toEqual(listed.etcd);
  else expect(etcd, at).toEqual({ code: 2, text: refusal?.text.replace('etcdserver:', 'auth:') });
}
