import { expect, test } from 'vitest';
import { KvError, type MemberStatus } from '../../client/index.ts';
import { asTable, type Report, splitOf } from './status.ts';

function report(name: string, status: Partial<MemberStatus>): Report {
  return {
    endpoint: `${name}.example:2379`,
    status: {
      clusterId: 1n,
      memberId: 2n,
      name,
      version: '1.0.0',
      role: 'follower',
      leader: null,
      term: 3,
      commitIndex: 120,
      appliedIndex: 120,
      revision: 99,
      stateHash: 'aa',
      sessions: 0,
      logBytes: 4096,
      ...status,
    },
  };
}

const GONE: Report = { endpoint: 'c:1', status: new KvError('STOPPING', 'gone') };

test('on a terminal, a table shows versions and the level, and what holds it back', () => {
  const awaited = ['b: its build knows level 7 only: upgrade it'];
  const leader = report('a', { role: 'leader', level: 7, life: 'a1'.repeat(16), awaited });
  expect(asTable([leader, report('b', { version: '0.9.0', level: 7 }), GONE]).split('\n')).toEqual([
    'ENDPOINT        NAME  ROLE      VERSION  LEVEL  TERM  APPLIED  REVISION',
    'a.example:2379  a     leader    1.0.0    7      3     120      99',
    'b.example:2379  b     follower  0.9.0    7      3     120      99',
    'c:1             unreachable: gone',
    '',
    'The cluster stays at feature level 7 because of these members:',
    '  b: its build knows level 7 only: upgrade it',
    '',
  ]);
});

test('below the table stands the level alone when nothing holds it back', () => {
  const level = 2;
  expect(asTable([report('a', { role: 'leader', level })])).toMatch(/at feature level 2\.\n$/);
  expect(asTable([report('b', { level })])).toMatch(/leader is not among these endpoints\.\n$/);
});

test('below the table stand the preferred leaders, and why none of them leads', () => {
  const leaders = ['b', 'a'];
  const a = report('a', { preference: { leaders, reasons: [] } });
  const reasons = ['a: its disk is full', 'b: it does not answer'];
  const c = report('c', { role: 'leader', preference: { leaders, reasons } });
  expect(asTable([a, GONE, c]).split('\n').slice(-5)).toEqual([
    'Preferred leaders: a, b.',
    'No preferred member has taken over yet:',
    '  a: its disk is full',
    '  b: it does not answer',
    '',
  ]);
  expect(asTable([a, report('b', {})])).toContain(
    'Preferred leaders at a: a, b.\nPreferred leaders at b: none.\n',
  );
});

const ledBy = (memberId: bigint) => ({ leader: { memberId, clientUrls: [] } });

test.each<[string, boolean, Partial<MemberStatus>]>([
  ['has another cluster id', true, { clusterId: 9n }],
  ['leads another life', true, { life: 'bb', ...ledBy(2n) }],
  ['waits in another life', true, { life: 'bb' }],
  ['began anew', true, { life: null, ...ledBy(2n) }],
  ['was just deposed', false, { life: 'aa', role: 'leader', ...ledBy(2n) }],
  ['lags', false, { life: 'bb', ...ledBy(1n) }],
  ['is empty', false, { life: null }],
  ['is of the first release', false, ledBy(2n)],
])('a member that %s counts as a second cluster: %s', (_, isSplit, status) => {
  const a = report('a', { role: 'leader', life: 'aa', ...ledBy(1n) });
  expect(splitOf([a, GONE, report('b', status)]) !== null).toBe(isSplit);
});

test('alarms and stalled writes stand below the table', () => {
  const leader = report('a', { role: 'leader', level: 5, stalledMs: 7_000, diskStalledMs: 8_000 });
  const table = asTable([leader, report('b', { alarms: ['NOSPACE', 'CORRUPT'] }), GONE]);
  expect(table.split('\n').slice(-6)).toEqual([
    'a: writes are stalled (7 s).',
    'a: its disk is stalled (8 s).',
    'b: the alarm NOSPACE is raised.',
    'b: the alarm CORRUPT is raised.',
    "Run 'quorate doctor' for the cause and the next step.",
    '',
  ]);
});

test('a founder that the cluster has never seen is named', () => {
  const awaited = ['c: not seen since this leader started'];
  const table = asTable([report('a', { role: 'leader', level: 8, life: null, awaited })]);
  expect(table).toContain('level 8, and its founding waits for these members:\n  c: not seen');
});
