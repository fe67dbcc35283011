import { expect, test, vi } from 'vitest';
import { encodeMembers, type KnownMembers } from '../../api/index.ts';
import { silentLog, systemClock } from '../../io/index.ts';
import * as search from '../../member/seeking/seek.ts';
import * as links from '../member/peer-links.ts';
import * as joining from '../membership/join.ts';
import { type StartParts, startEmpty } from './empty-start.ts';

/* Mocks give all answers, so nothing is dialed. */

const JOINED = 'https://127.0.0.1:1';

test.each([
  [JOINED, true],
  ['https://127.0.0.1:2', false],
  ['https://other.invalid:1', false],
])('a guessed peer port counts only if it lists the URL of --join: %s', async (url, counts) => {
  const member = { memberId: 1n, name: 'a', peerUrls: [], clientUrls: [url], replaces: null };
  const known: KnownMembers = {
    clusterId: 1n,
    members: [{ ...member, role: 'voter' }],
    firstVoters: [1n],
  };
  using _client = vi.spyOn(joining, 'askClientPorts').mockResolvedValue('locked');
  using _peer = vi.spyOn(links, 'askPeerForMembers').mockResolvedValue(encodeMembers(known));
  using _seek = vi.spyOn(search, 'seek').mockImplementation(({ askJoin }) => askJoin());
  const parts = {
    options: { join: [JOINED] },
    config: { dataDir: null, name: 'b', membership: {}, peers: [], listenClients: [] },
    secured: { peer: { tls: { askCertificate: true } } },
    io: { log: silentLog, clock: systemClock },
  } as unknown as StartParts;
  expect(await startEmpty(parts, async () => {})).toEqual(counts ? known : 'locked');
});
