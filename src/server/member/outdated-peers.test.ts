import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { encodeStatus } from '../../api/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { LEVEL_MAX, LEVEL_MIN, NEW_CLUSTER } from '../../kv/index.ts';
import { rethrow } from '../../lib/index.ts';
import { lineageOf } from '../membership/founding.ts';
import { testStatus } from '../testing/service.ts';
import { OutdatedPeers } from './outdated-peers.ts';

test.each([
  [LEVEL_MIN, ['0.8.0'], ['asked', 'refused']],
  [LEVEL_MIN, [null, null, '0.8.0'], ['asked', 'asked', 'asked', 'refused']],
  [LEVEL_MIN, ['0.9.0'], ['asked']],
  [LEVEL_MAX, [], []],
])('a caller with level %d that answers %j is %j', async (levelMax, versions, expected) => {
  const [clock, events] = [new ManualClock(), [] as string[]];
  const refuseOutdated = (): void => void events.push('refused');
  const peers = new OutdatedPeers({
    clock,
    links: () => ({ connectedPeers: () => [2n], refuseOutdated }),
    async askStatus() {
      const version = versions[events.push('asked') - 1];
      return version ? encodeStatus({ ...testStatus(), version }) : null;
    },
    onDefect: rethrow,
  });
  const handlers = peers.around({ onMessage() {}, onBulk() {}, onUnreachable() {} });
  const lineage = { ...lineageOf(NEW_CLUSTER, false), levelMax };
  const info = { name: 'old', clientUrls: [] };
  handlers.onCaller?.({ clusterId: 1n, from: 2n, to: 1n, info, lineage }, false);
  for (let round = 0; round < 5; round++) {
    clock.advance(1_000);
    await turn();
  }
  expect(events).toEqual(expected);
});
