import { expect, test } from 'vitest';
import { Keys } from '../format/index.ts';
import { Access } from '../records/access.ts';
import { withQueue } from '../testing/job-scene.ts';
import type { AddOptions } from './options.ts';

const deduplication = { id: 'a', replace: true };
const LANES = { group: 'g', groupConcurrency: 2 };

test.each<[AddOptions, AddOptions, object]>([
  [LANES, { ...LANES, groupConcurrency: 7 }, { groupConcurrency: 7 }],
  [{ keepHistory: true }, { keepHistory: false }, { keepHistory: false }],
  [{ keepMs: 5_000 }, { keepMs: 9_000, keepHistory: true }, { keepMs: 9_000, keepHistory: true }],
  [{ ...LANES, keepMs: 5_000 }, { delayMs: 5_000 }, { keepMs: 5_000, groupConcurrency: 2 }],
  [{ group: 'g' }, { group: 'g' }, { group: 'g' }],
])('a job of %j that is replaced with %j has %j', (first, second, fields) =>
  withQueue(async ({ clerk, jobs }) => {
    const { id } = await jobs.add(1, { ...first, deduplication });
    await jobs.add(2, { ...second, deduplication });
    const found = await new Access(clerk, new Keys('q'), {}).find(id);
    expect(found?.job).toMatchObject({ ...fields, json: '2' });
  }),
);

test('an edit gives its job a priority, which a later edit without one keeps', () =>
  withQueue(async ({ jobs }) => {
    await jobs.add('older');
    for (const more of [{}, { priority: 1 }, {}])
      await jobs.add('edit', { ...more, deduplication });
    expect((await jobs.list('ready')).jobs).toMatchObject([
      { data: 'edit', priority: 1 },
      { data: 'older' },
    ]);
  }));

test.each<[AddOptions, AddOptions]>([
  [{}, { group: 'g' }],
  [{ group: 'g' }, { group: 'other' }],
  [{ group: 'g' }, LANES],
  [{ group: 'g' }, { delayMs: 5_000 }],
  [{ group: 'g' }, { priority: 1 }],
])('replacing a job of %j with %j is refused', (first, second) =>
  withQueue(async ({ clerk, jobs }) => {
    const { id } = await jobs.add(1, { ...first, deduplication });
    await expect(jobs.add(2, { ...second, deduplication })).rejects.toThrow(
      'cannot change the group',
    );
    const inTx = clerk.atomically((tx) => jobs.add(2, { ...second, deduplication, tx }));
    await expect(inTx).rejects.toThrow('cannot change the group');
    expect(await jobs.inspect(id)).toMatchObject({ data: 1 });
  }),
);
