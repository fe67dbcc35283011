import { randomUUID } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { slow } from '../../io/testing/tiers.ts';
import { collectFirstWarnings } from '../../io/testing/warnings.ts';
import { type Queue, queue } from '../queue.ts';
import type { Job, JobRun } from '../run/context.ts';
import { fanOut } from '../run/fan-out.ts';
import { withQueue } from '../testing/job-scene.ts';

const collected = collectFirstWarnings();
const warnings = (): string => collected().join('\n');

// biome-ignore lint/suspicious/noExplicitAny: each case has data of its own.
type Handler = (job: Job<any>, run: JobRun, jobs: Queue) => unknown;

/** The jobs that have begun until the warning, or null if the queue ends or goes on without one. */
async function jobsUntilWarning(handler: Handler, data: unknown, jobsMax: number) {
  const begun = new Set<string>();
  await withQueue(async ({ clerk, work }) => {
    const jobs = queue(clerk, 'own');
    const { id } = await jobs.add(data);
    const isOver = (): boolean => warnings() !== '' || begun.size >= jobsMax;
    const each = (job: Job, run: JobRun) =>
      isOver() || (begun.add(job.id) && handler(job, run, jobs));
    work(each, {}, jobs);
    await jobs.result(id);
    for (let size = 0; size !== begun.size; await wait(2_000)) size = begun.size;
  });
  if (warnings() === '') return null;
  expect(warnings()).toMatch(/^[^\n]*may never end[^\n]*$/);
  return begun.size;
}

const SIZES = [64, 512];

test('a child whose queue was forgotten is noticed after 20 jobs', async () => {
  const handler: Handler = ({ id }, { child }) => child('ship', { order: id });
  expect(await jobsUntilWarning(handler, {}, 30)).toBe(21);
  expect(warnings()).toContain('Without the option queue');
});

slow('a job that adds itself with its tx is noticed after 1,000 jobs', async () => {
  expect(await jobsUntilWarning((job, { tx }, to) => to.add(job.data, { tx }), 1, 1_020)).toBe(
    1_000,
  );
});

slow('a job that adds itself without a tx is noticed too', async () => {
  expect(await jobsUntilWarning((_job, _run, jobs) => jobs.add('mail'), 1, 1_030)).toBeGreaterThan(
    999,
  );
});

slow.each<[string, number, Handler]>([
  ['a child with the same data', 21, ({ data }, { child }) => child('again', data)],
  [
    'parallel children',
    50,
    ({ id }, { child }) => Promise.all(SIZES.map((width) => child(`w${width}`, { id, width }))),
  ],
  ['a fanOut', 50, (_, run) => fanOut(run, 'all', SIZES)],
  [
    'a slow chain',
    21,
    ({ data }, { sleep, child }) => sleep('a while', 1_900).then(() => child('again', data)),
  ],
  [
    'a child with a new receipt',
    129,
    async (_, { step, child }) =>
      child('ship', { receipt: await step('charge', () => randomUUID()) }),
  ],
  ['a child that counts', 1_025, ({ data }, { child }) => child('next', { n: (data.n ?? 0) + 1 })],
  [
    'an add in a step',
    1_001,
    ({ id }, { step }, jobs) => step('mail', ({ tx }) => jobs.add({ order: id }, { tx })),
  ],
  ['a plain add in a step', 1_020, (_, { step }, jobs) => step('mail', () => jobs.add({ to: 1 }))],
])('a loop of %s is noticed within %i jobs', async (_, most, handler) => {
  expect(await jobsUntilWarning(handler, {}, most + 1)).toBeGreaterThan(1);
});

slow('a job that drains an outside table in 120 rounds is silent', async () => {
  let rows = 120;
  const drain: Handler = ({ data }, { tx }, jobs) => --rows > 0 && jobs.add(data, { tx });
  expect([await jobsUntilWarning(drain, 'logs', 400), rows]).toEqual([null, 0]);
});

slow('a loop that counts in its ids is silent', async () => {
  const count: Handler = ({ id }, { tx }, jobs) =>
    id !== '1050' && jobs.add(0, { tx, id: `${(Number(id.replace(/.*-.*/, '')) || 0) + 1}` });
  expect(await jobsUntilWarning(count, 0, 1_100)).toBeNull();
});

slow('a tree of folders is silent', async () => {
  const walk: Handler = ({ data }, run) =>
    data.length < 4 && fanOut(run, 'folders', [`${data}a`, `${data}b`]);
  expect(await jobsUntilWarning(walk, '', 100)).toBeNull();
});

slow.each<[string, unknown, Handler]>([
  ['a countdown of children', 300, ({ data }, { child }) => data > 0 && child('next', data - 1)],
  [
    'a deep path',
    { path: '' },
    ({ data: { path } }, { child }) => path.length < 400 && child('sub', { path: `${path}/a` }),
  ],
  ['a chain of pages', 0, ({ data }, { tx }, jobs) => data < 300 && jobs.add(data + 1, { tx })],
  ['a poller', 0, (_, { tx }, jobs) => jobs.add(0, { tx, delayMs: 10 })],
  [
    'a loop that drains keys',
    0,
    async (_, { tx }, jobs) => {
      const rounds = Number(await tx.get('rounds'));
      tx.put('rounds', `${rounds + 1}`);
      return rounds < 300 && (await jobs.add(0, { tx }));
    },
  ],
  [
    'a pipeline of names',
    0,
    ({ name, data }, run) => name ?? fanOut(run, 'all', Array(150).fill(data), { name: 'leaf' }),
  ],
])('%s is silent', async (_, data, handler) => {
  expect(await jobsUntilWarning(handler, data, 400)).toBeNull();
});

slow('equal jobs that the process of a worker adds are silent', () =>
  withQueue(async ({ jobs, work }) => {
    work(() => wait(5), { concurrency: 5 });
    for (let count = 0; count < 1_030; count++) await jobs.add('tick');
    expect(warnings()).toBe('');
  }),
);
