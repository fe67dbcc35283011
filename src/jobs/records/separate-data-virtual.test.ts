import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Clerk } from '../../client/index.ts';
import { sampled, slow } from '../../io/testing/tiers.ts';
import { SEED } from '../../io/testing/variables.ts';
import type { JobHandler } from '../../recipes/index.ts';
import { down, HOUR_MS, type Scene, withQueue } from '../testing/job-scene.ts';

/** Format 2 as release 0.5.0 writes it. */
const FIXTURE = fileURLToPath(new URL('../golden/format-2.json', import.meta.url));
const LARGE = { text: 'é'.repeat(2_100) };
const DATA_ROW = /\.data$/;
const SEPARATE = { backoffMs: 100, onError() {} };

const asleep: JobHandler = ({ data }, { sleep }) => sleep('night', HOUR_MS).then(() => data);

/** The number of versions that have held the data. */
async function countCopies(clerk: Clerk): Promise<number> {
  const { revision: last } = await clerk.put('queue/end', '');
  let copies = 0;
  const watch = await clerk.watch({ prefix: 'queue/' }, { fromRevision: 1 });
  for await (const { events, revision } of watch) {
    copies += events.filter((it) => it.type === 'put' && it.entry.value.includes('éé')).length;
    if (revision >= last) break;
  }
  return copies;
}

async function keysOf(clerk: Clerk): Promise<string[]> {
  return (await clerk.range({ prefix: 'queue/' })).entries.map(({ key }) => key);
}

slow('ten sleeps leave three copies of the data', () =>
  withQueue(async ({ clerk, jobs, work, end }) => {
    await jobs.add(LARGE, { id: 'a' });
    const handler: JobHandler = async (_, { sleep }) => {
      for (let n = 0; n < 10; n++) await sleep(`${n}`, 2_000);
    };
    work(handler);
    await end();
    expect(await countCopies(clerk)).toBe(3);
  }),
);

const ENDS = ['sleep', 'event', 'error', 'fail', 'stop'] as const;
const STORY = fc.record({
  data: fc.constantFrom<unknown>(LARGE, LARGE, LARGE.text, 'small'),
  group: fc.boolean(),
  keepHistory: fc.boolean(),
  isCancelled: fc.boolean(),
  /** The end of each run. */
  runs: fc.array(fc.constantFrom(...ENDS), { minLength: 1, maxLength: 5 }),
});

/** Runs the job once. Returns the data that handler and hooks have got. */
async function runOnce(scene: Scene, at: number, end: string) {
  const seen: unknown[] = [];
  const handler: JobHandler = async ({ data }, { sleep, waitFor, signal }) => {
    seen.push(data);
    if (end === 'sleep') await sleep(`sleep ${at}`, HOUR_MS);
    if (end === 'event') await waitFor(`event ${at}`);
    if (end === 'stop') await wait(HOUR_MS, null, { signal });
    down();
  };
  const stop = scene.work(handler, {
    attempts: 9,
    backoffMs: HOUR_MS,
    graceMs: 0,
    retryIf: () => end !== 'fail',
    onError: (_, { data }) => seen.push(data),
    onFailed: (_, { data }) => seen.push(data),
  });
  await wait(1_500);
  await stop();
  return seen;
}

slow('however its runs end, everybody sees the data of a job, and no row outlasts it', async () => {
  const property = fc.property(STORY, ({ data, group, keepHistory, isCancelled, runs }) =>
    withQueue(async (scene) => {
      const { clerk, jobs, work, end } = scene;
      await jobs.add(data, { id: 'a', keepHistory, ...(group && { group: 'g' }) });
      for (const [at, how] of runs.entries()) {
        if (at > 0 && !(await jobs.retry('a', { force: true }))) await jobs.reschedule('a', 0);
        const seen = await runOnce(scene, at, how);
        expect(seen).not.toEqual([]);
        const job = await jobs.inspect('a');
        const [listed] = (await jobs.list(job?.state ?? 'ready')).jobs;
        const failed = (await jobs.failed()).map((it) => it.data);
        for (const shown of [...seen, job?.data, listed?.data, ...failed])
          expect(shown).toEqual(data);
        if (how === 'fail') expect((await keysOf(clerk)).join('\n')).not.toMatch(/\.data$/m);
      }
      await jobs.retry('a', { force: true });
      if (isCancelled) expect(await jobs.cancel('a')).toBe(true);
      else {
        await jobs.reschedule('a', 0);
        work((job) => job.data);
        expect(await end()).toEqual(data);
      }
      if (keepHistory) expect((await jobs.inspect('a'))?.data).toEqual(data);
      expect((await keysOf(clerk)).filter((key) => key.includes('checkpoint/'))).toEqual([]);
    }),
  );
  await fc.assert(property, { seed: SEED, numRuns: sampled(15) });
});

slow('the worker that recovers a job shows its data, and its failure holds them', () =>
  withQueue(async ({ clerk, jobs, work }) => {
    await jobs.add(LARGE, { id: 'a' });
    const stop = work(asleep, SEPARATE);
    await wait(1_500).then(stop);
    const [{ key = '', value = '' } = {}] = (await clerk.range({ prefix: 'queue/q/later/' }))
      .entries;
    const worker = 'a'.repeat(15);
    const dead = JSON.stringify({ ...JSON.parse(value), deaths: 2, aloneIn: worker });
    await clerk.delete(key);
    await clerk.put(`queue/q/taken/${worker}/${key.split('/').at(-1)}`, dead);
    const seen: unknown[] = [];
    work(asleep, { attempts: 1, onError: (_, { data }) => seen.push(data) });
    await wait(1_000);
    expect([seen, (await jobs.failed()).map(({ data }) => data)]).toEqual([[LARGE], [LARGE]]);
  }),
);

slow('a job whose data were deleted fails without a run, until they are back', () =>
  withQueue(async ({ clerk, jobs, work, end }) => {
    await jobs.add(LARGE, { id: 'a' });
    work(asleep, SEPARATE);
    await wait(1_500);
    const key = (await keysOf(clerk)).find((each) => DATA_ROW.test(each)) ?? '';
    const value = (await clerk.get(key)) ?? '';
    await clerk.delete(key);
    for (const again of [() => jobs.reschedule('a', 0), () => jobs.retry('a')]) {
      await again();
      expect(await end()).toContain("with the job's data was deleted");
    }
    await clerk.put(key, value);
    await jobs.retry('a');
    expect(await end()).toEqual(LARGE);
  }),
);

slow('a list leaves out a job that ends while it reads, and shows none without its data', () =>
  withQueue(async ({ jobs, work }) => {
    for (const id of 'abcde') await jobs.add(LARGE, { id });
    work(asleep, SEPARATE);
    await wait(9_000);
    const [page] = await Promise.all([jobs.list('delayed'), jobs.cancel('e')]);
    expect(page.jobs.map(({ id, data }) => [id, data])).toEqual(
      [...'abcd'].map((id) => [id, LARGE]),
    );
  }),
);

slow('separate data are stored as in the fixture', async () => {
  let stored = '';
  await withQueue(async ({ clerk, jobs, work }) => {
    await jobs.add(LARGE, { id: 'a' });
    await wait(1_500, work(asleep, SEPARATE)).then((stop) => stop());
    const { entries } = await clerk.range({ prefix: '' }, { as: 'json' });
    const rows = entries.filter(({ key }) => !key.includes('/control/'));
    stored = JSON.stringify(Object.fromEntries(rows.map((e) => [e.key, e.value])), null, 2)
      .replace(/\d{16}-[0-9a-f]{15}-\w{8}/g, 'ORDER')
      .replace(/(?<=Ms": |\/00)\d{13}/g, '1000000000000')
      // These optional fields are younger than the fixture. format-1-replay.json has them.
      .replace(/,\s+"seenPosition": 0,\s+"isObserved": true/, '')
      .replace(/,\s+"suspendedBy": "[^"]*"/, '')
      .replace(/,\s+"given": \[\s+"id"\s+\]/, '')
      .replace(/é+/, 'large');
  });
  await expect(`${stored}\n`).toMatchFileSnapshot(FIXTURE);
});

test('the job of the fixture finishes', () =>
  withQueue(async ({ clerk, work, end }) => {
    for (const [key, value] of Object.entries(JSON.parse(readFileSync(FIXTURE, 'utf8'))))
      await clerk.put(key, JSON.stringify(value));
    work(asleep);
    expect(await end()).toEqual({ text: 'large' });
  }));
