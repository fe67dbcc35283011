import { expect, test } from 'vitest';
import { emptyReport } from './copy-report.ts';
import { isLeftover } from './former-members.ts';

const members = ['a', 'lost'].map((name, at) => ({
  ...{ memberId: BigInt(at + 1), name, peerUrls: [], clientUrls: [] },
  ...({ role: 'voter', replaces: null } as const),
}));
const cluster = { level: 5, life: { id: '1', previous: '0', isProvisional: false } };
const reports = [{ ...emptyReport('a'), cluster, formerNames: ['former'] }];

test.each([
  ['former', 'a', false, true],
  ['former', 'unlisted', false, true],
  ['former', 'lost', false, false],
  ['new', 'a', false, false],
  ['refilled', 'a', true, true],
])('a %s member with --replace %s', (name, replace, isRefilled, wanted) => {
  expect(isLeftover({ name, replace, isRefilled }, { members }, reports)).toBe(wanted);
});
