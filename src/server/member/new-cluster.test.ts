import { expect, onTestFinished, test } from 'vitest';
import { LEVEL_MAX } from '../../kv/index.ts';
import { Members } from '../testing/members.ts';

test('a cluster with a missing founder takes every command, and gets its life later', async () => {
  const options = {
    heartbeatIntervalMs: 20,
    electionTimeoutMs: 200,
    founding: 'majority',
  } as const;
  const members = await Members.open({ names: ['a', 'b', 'c'], options });
  onTestFinished(() => members.close());
  const [a] = await Promise.all([members.start('a'), members.start('b')]);
  await members.use((clerk) => clerk.increment('visits'), ['a', 'b']);
  expect(await members.use((clerk) => clerk.get('visits'), ['a'])).toBe('1');
  expect(a.status()).toMatchObject({ level: LEVEL_MAX, life: null });
  await members.start('c');
  await expect.poll(() => a.status().life).toEqual(expect.any(String));
});
