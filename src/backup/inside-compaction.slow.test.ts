import { expect, test } from 'vitest';
import { memoryBucket, verifyBackup } from './index.ts';
import { backUp, lifeOf, marksOf, oneMember, restored } from './testing/rig.ts';

/** Their compaction takes about eighty entries, with a pause after each. */
const KEYS = 25_000;

test('a base from inside a compaction replays to the state of its cluster', async () => {
  const { members, clerk, endpoints } = await oneMember();
  const options = { archive: memoryBucket(new Map()), endpoints };
  for (let first = 0; first < KEYS; first += 100) {
    const success = Array.from({ length: 100 }, (_, n) => ({ put: `k${first + n}`, value: '' }));
    await clerk.txn({ success });
  }
  await clerk.delete({ prefix: 'k' }, { timeoutMs: 60_000 });
  // A hash waits for a flush, and for the end of a compaction.
  const hash = () => fetch(`${endpoints[0]}/v3/maintenance/hashkv`, { method: 'POST', body: '{}' });
  expect((await hash()).status).toBe(200);
  await clerk.compact((await clerk.put('last', '')).revision);
  await backUp(options);
  expect((await hash()).status).toBe(200);
  const [base] = await (await lifeOf(options.archive)).bases();
  expect(base?.index).toBeLessThan(members.server('m1').status().appliedIndex - 10);
  await backUp(options);
  const stateHash = (await marksOf(options.archive)).at(-1)?.stateHash;
  expect(await restored({ archive: options.archive })).toMatchObject({
    stateHash,
    keys: ['last'],
    warnings: [],
  });
  expect(await verifyBackup({ archive: options.archive })).toMatchObject([{ problems: [] }]);
});
