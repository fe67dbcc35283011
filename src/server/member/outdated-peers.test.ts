import { expect, test } from 'vitest';
import { encodeStatus } from '../../api/index.ts';
import { LEVEL_MAX, LEVEL_MIN, NEW_CLUSTER } from '../../kv/index.ts';
import { rethrow } from '../../lib/index.ts';
import { testStatus } from '../testing/service.ts';
import { lineageOf } from './founding.ts';
import { refusingOutdated } from './outdated-peers.ts';

test.each([
  ['0.8.0', LEVEL_MIN, ['asked', 'refused']],
  ['0.9.0', LEVEL_MIN, ['asked']],
  ['0.10.0', LEVEL_MAX, []],
])('a caller of %s with level %d is %j', async (version, levelMax, expected) => {
  const events: string[] = [];
  const answer = Promise.resolve(encodeStatus({ ...testStatus(), version }));
  const handlers = refusingOutdated(
    { onMessage() {}, onBulk() {}, onUnreachable() {} },
    {
      askStatus() {
        events.push('asked');
        return answer;
      },
      refuse: () => void events.push('refused'),
      onDefect: rethrow,
    },
  );
  const lineage = { ...lineageOf(NEW_CLUSTER, false), levelMax };
  const info = { name: 'old', clientUrls: [] };
  handlers.onCaller?.({ clusterId: 1n, from: 2n, to: 1n, info, lineage }, false);
  await answer;
  expect(events).toEqual(expected);
});
