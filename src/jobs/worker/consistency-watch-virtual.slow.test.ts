import { setTimeout as wait } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import type { Clerk } from '../../client/index.ts';
import { collectWarnings, HOUR_MS, withQueue } from '../testing/job-scene.ts';

collectWarnings();
const count = async (clerk: Clerk, folder: string) =>
  (await clerk.range({ prefix: `queue/q/${folder}` }, { countOnly: true })).count;
const remove = (clerk: Clerk, ...folders: string[]) =>
  clerk.txn({ success: folders.map((folder) => ({ delete: { prefix: `queue/q/${folder}` } })) });

test('a slow backlog is searched only after damage, which is repaired as soon as ever', () =>
  withQueue(async ({ clerk, jobs, work }) => {
    const scan = vi.spyOn(clerk, 'scan');
    const searches = () =>
      scan.mock.calls.filter(([span]) => Object(span).from === 'queue/q/').length;
    for (const id of ['first', 'second']) await jobs.add('sleeps', { id, group: 'g' });
    await Promise.all(Array.from({ length: 200 }, () => jobs.add('works')));
    work(
      ({ data }, { sleep, step }) =>
        data === 'sleeps' ? sleep('long', HOUR_MS) : step('s', () => wait(10_000)),
      { leaseTtlMs: HOUR_MS },
    );
    await wait(130_000);
    expect(searches()).toBe(1);

    await remove(clerk, 'id/first').then(() => wait(35_000));
    expect(await count(clerk, 'id/first')).toBe(1);
    await remove(clerk, 'id/first', 'later/', 'busy/').then(() => wait(35_000));
    expect([await count(clerk, 'line/'), await count(clerk, 'checkpoint/first/')]).toEqual([0, 0]);
    await clerk.put('queue/q/checkpoint/gone/0/s', '{"v":1,"atMs":0}').then(() => wait(70_000));
    expect(await count(clerk, 'checkpoint/gone/')).toBe(0);
  }));
