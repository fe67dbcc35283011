import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fanOut, type JobHandler, type JobHandlers, queue } from '../recipes/index.ts';
import { down, HOUR_MS, withQueue } from './testing/job-scene.ts';

/** Format 1 as release 0.5.0 writes it: names, children, lanes, deduplication and schedules. */
const FIXTURE = fileURLToPath(new URL('golden/format-1-options.json', import.meta.url));
const handlers: JobHandlers = {
  parent: (_, { child }) => child('part', 'of the child', { name: 'plain', delayMs: HOUR_MS }),
  plain: ({ data }) => data,
};

test('the jobs of the fixture finish', () =>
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
  }));

test('a call of fanOut that release 0.6.0 has begun finishes', () =>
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
  }));

test('a job finishes that has waited for a call, after a retry and an added step', () =>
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
  }));
