import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { slow } from '../io/testing/tiers.ts';
import { fanOut, type JobHandler, type JobHandlers, queue } from '../recipes/index.ts';
import { down, HOUR_MS, withQueue } from './testing/job-scene.ts';

/** Format 1 as release 0.5.0 writes it: names, children, lanes, deduplication and schedules. */
const FIXTURE = fileURLToPath(new URL('golden/format-1-options.json', import.meta.url));
const handlers: JobHandlers = {
  parent: (_, { child }) => child('part', 'of the child', { name: 'plain', delayMs: HOUR_MS }),
  plain: ({ data }) => data,
};

test('the new options are stored as in the fixture', async () => {
  let stored = '';
  await withQueue(async ({ clerk, jobs }) => {
    const stop = new AbortController();
    await jobs.add('of parent', { id: 'parent', name: 'parent' });
    const working = jobs.work(handlers, { signal: stop.signal });
    await wait(500);
    stop.abort();
    await working;
    const limited = { name: 'plain', group: 't', groupConcurrency: 1 };
    for (const id of ['first', 'second']) await jobs.add(`of ${id}`, { ...limited, id });
    const own = { attempts: 2, jobTimeoutMs: 500, deduplication: { id: 'key' } };
    await jobs.add('of later', { ...limited, ...own, id: 'later', delayMs: 2 * HOUR_MS });
    await jobs.schedule('s', { everyMs: 1e12, name: 'plain', data: 'of the schedule' });
    const { entries } = await clerk.range({ prefix: '' }, { as: 'json' });
    const names: string[] = [];
    const older = (field: string, value: unknown) =>
      ['given', 'seenPosition', 'isObserved'].includes(field) ? undefined : value;
    stored = JSON.stringify(Object.fromEntries(entries.map((e) => [e.key, e.value])), older, 2)
      .replace(/\d{16}-[0-9a-f]{15}-\w{8}/g, (order) => `ORDER-${numberOf(names, order)}`)
      // The fixture is that of release 0.5.0, which stored neither a depth nor those fields.
      .replace(/(?<=ORDER-2-0001)-1/g, '')
      .replace(/(?<!\w)[0-9a-f]{15}-1/g, 'child')
      .replace(/(?<=suspended\/|"suspendedBy": ")[0-9a-f]{15}\/-?\d+/g, 'fedcba987654321/0')
      .replace(/(?<=(?<!every)Ms": |\/00)\d{13}/g, '1000000000000');
  });
  const sorted = Object.entries(JSON.parse(stored)).sort(([a], [b]) => (a < b ? -1 : 1));
  const text = `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`;
  await expect(text).toMatchFileSnapshot(FIXTURE);
});

function numberOf(names: string[], name: string): number {
  return names.includes(name) ? names.indexOf(name) + 1 : names.push(name);
}

slow('the jobs of the fixture finish', () =>
  withQueue(async ({ clerk, jobs, end }) => {
    const stop = new AbortController();
    for (const [key, value] of Object.entries(JSON.parse(readFileSync(FIXTURE, 'utf8'))))
      await clerk.put(key, JSON.stringify(value));
    expect(await jobs.add(0, { deduplication: { id: 'key' } })).toEqual({
      id: 'later',
      added: false,
    });
    const working = jobs.work(handlers, { signal: stop.signal });
    const ids = ['parent', 'first', 'second', 'later', 's@2001-09-09T01:46:40.000Z'];
    await wait(1_000);
    expect(await Promise.all(ids.map((id) => end(id)))).toEqual(
      ['the child', 'first', 'second', 'later', 'the schedule'].map((name) => `of ${name}`),
    );
    stop.abort();
    await working;
  }),
);

slow('a call of fanOut that release 0.6.0 has begun finishes', () =>
  withQueue(async ({ clerk, work, end }) => {
    const text = readFileSync(new URL('golden/format-1-fan-out.json', import.meta.url), 'utf8');
    for (const [key, value] of Object.entries(JSON.parse(text)))
      await clerk.put(key, JSON.stringify(value));
    work(async (_, run) => {
      const ends = await fanOut(run, 'all', [0, 1, 2, 3, 4], { queue: 'parts' });
      return ends.map((each) => (each.status === 'fulfilled' ? each.value : each.reason['code']));
    });
    work(() => 'new', {}, queue(clerk, 'parts'));
    expect(await end()).toEqual(['x'.repeat(500), 'JOB_FAILED', 2, 'new', 'new']);
  }),
);

slow('a job finishes that has waited for a call, after a retry and an added step', () =>
  withQueue(async ({ clerk, work, end }) => {
    const text = readFileSync(new URL('golden/format-1-replay.json', import.meta.url), 'utf8');
    for (const [key, value] of Object.entries(JSON.parse(text)))
      await clerk.put(key, JSON.stringify(value));
    const handler: JobHandler = async (_, run) => {
      for (const name of ['mail', 'added', 'kept']) await run.step(name, down);
      const ends = await fanOut(run, 'all', ['y', 'x'], { queue: 'parts', itemKey: String });
      return ends.map((each) => each.status === 'fulfilled' && each.value);
    };
    work(handler);
    work(({ data }) => data, {}, queue(clerk, 'parts'));
    expect(await end()).toEqual(['y', 'x']);
  }),
);
