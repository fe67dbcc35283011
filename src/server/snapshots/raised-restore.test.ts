import { expect, onTestFinished, test } from 'vitest';
import { run } from '../../cli/program.ts';
import { TestHost } from '../../cli/testing/host.ts';
import { Members, NO_OLDER_CLUSTER } from '../testing/members.ts';

async function quorate(words: string[]): Promise<void> {
  const host = new TestHost();
  expect([await run(words, host), host.errors]).toEqual([0, []]);
}

test('a plain restore repeats no revision, keeps the history, and ends lost watches', async () => {
  const members = await Members.start(1, NO_OLDER_CLUSTER);
  onTestFinished(() => members.close());
  const file = `${members.root}/a.snap`;
  const write = (value: string) =>
    members.use(async (clerk) => (await clerk.put('k', value)).revision);
  const first = await write('first');
  await write('saved');
  await quorate(['snapshot', 'save', file, '--endpoints', members.clientUrl('m1')]);
  const lost = await write('lost');
  await members.loseDisk('m1');
  const cluster = ['--initial-advertise-peer-urls', members.peerUrl('m1'), '--name', 'm1'];
  await quorate(['snapshot', 'restore', file, '--data-dir', members.directory('m1'), ...cluster]);
  await members.start('m1');

  const next = await write('new');
  expect([next > lost + 1, next < 1e14]).toEqual([true, true]);
  // The list of etcd's API reads the rows by itself.
  const list = JSON.stringify({ key: 'AA==', range_end: 'AA==', revision: lost });
  const listed = await fetch(`${members.clientUrl('m1')}/v3/kv/range`, {
    method: 'POST',
    body: list,
  });
  expect(await listed.text()).toContain('compacted');
  await members.use(async (clerk) => {
    expect(await clerk.get('k', { revision: first })).toBe('first');
    await expect(clerk.get('k', { revision: lost })).rejects.toMatchObject({ code: 'COMPACTED' });
    const valuesFrom = async (fromRevision: number): Promise<unknown[]> => {
      const values: unknown[] = [];
      for await (const { events } of await clerk.watch('k', { fromRevision })) {
        values.push(...events.map((event) => event.type === 'put' && event.entry.value));
        if (values.includes('new')) break;
      }
      return values;
    };
    expect(await valuesFrom(first)).toEqual(['first', 'saved', 'new']);
    await expect(valuesFrom(lost + 1)).rejects.toMatchObject({ compactRevision: next - 1 });
  });
});

test("--force-new-cluster raises a sole member's revision, and keeps its history", async () => {
  const members = await Members.start(1, NO_OLDER_CLUSTER);
  onTestFinished(() => members.close());
  const { revision } = await members.use((clerk) => clerk.put('k', 'old'));
  await members.stop('m1');
  await members.start('m1', { forceNewCluster: true });
  await members.use(async (clerk) => {
    expect((await clerk.put('k', 'new')).revision).toBeGreaterThan(1e12);
    expect(await clerk.get('k', { revision })).toBe('old');
  });
});
