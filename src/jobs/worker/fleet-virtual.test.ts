import { setTimeout as wait } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { FaultyChannels } from '../../../test/holding/faulty-channels.ts';
import { leftovers } from '../../../test/recipes/queue-suite.ts';
import { expire, untilAborted } from '../../../test/recipes/store.ts';
import { type ChannelFactory, type Clerk, createClerk } from '../../client/index.ts';
import { coreOf } from '../../client/internal.ts';
import { FakeCluster } from '../../client/testing/fake-cluster.ts';
import { MachineBackend } from '../../client/testing/machine-backend.ts';
import { slow, some } from '../../io/testing/tiers.ts';
import { seedsOr, sized } from '../../io/testing/variables.ts';
import { Prng } from '../../lib/index.ts';
import { type JobHandler, type Queue, queue, type WorkOptions } from '../../recipes/index.ts';
import { drawShortcuts } from '../../recipes/testing/shortcuts.ts';
import { withVirtualCluster } from '../../sim/app/index.ts';
import { OWN_WATCHES_MAX } from '../producer/journal.ts';
import { crashWorkerOf } from '../testing/job-scene.ts';

/* Many workers on one state machine. The simulator only gives them virtual time. */

const MANY = sized({ quick: 25, wide: 100 });

interface Process {
  readonly key: string;
  freeze(): void;
  stop(): Promise<void>;
}

interface Fleet {
  readonly clerk: Clerk;
  readonly jobs: Queue;
  readonly backend: MachineBackend;
  readonly cluster: FakeCluster;
  /** Starts workers, each on its own clerk. Returns them in the order of their roles. */
  start(
    count: number,
    handler: JobHandler,
    options?: (own: Clerk) => WorkOptions,
  ): Promise<Process[]>;
  /** Counts all answers during the work and 700 ms more, except idle polls and takes. */
  requestsOf(work: () => Promise<unknown>): Promise<number>;
}

function withFleet<T>(use: (fleet: Fleet) => Promise<T>): Promise<T> {
  return withVirtualCluster(async (virtual) => {
    const { clock, random } = coreOf(virtual.clerk);
    const backend = new MachineBackend(clock);
    const cluster = new FakeCluster(clock, 1, backend);
    const { endpoints } = cluster;
    const connect = (channels: ChannelFactory) =>
      createClerk({ endpoints }, { clock, random, channels });
    await using clerk = await connect(cluster.channels());
    // The first entry gives the machine its feature level.
    await clerk.put('first', '');
    const all: Process[] = [];
    const startOne = async (handler: JobHandler, options?: (own: Clerk) => WorkOptions) => {
      const [channels, stopping] = [new FaultyChannels(cluster.channels()), new AbortController()];
      const own = await connect(channels);
      const quiet = { leaseTtlMs: 600_000, graceMs: 0, onError() {}, signal: stopping.signal };
      const working = queue(own, 'q').work(handler, { ...quiet, ...options?.(own) });
      await wait(50);
      const newest = { sortBy: 'createRevision', descending: true, limit: 1 } as const;
      const [entry] = (await clerk.range({ prefix: 'queue/q/control/worker/' }, newest)).entries;
      const stop = () => {
        if (channels.state === 'mute') channels.reset();
        channels.state = 'up';
        stopping.abort();
        return working.finally(() => own.close());
      };
      all.push({
        key: entry?.key ?? '',
        stop,
        freeze: () => Object.assign(channels, { state: 'mute' }),
      });
    };
    const start: Fleet['start'] = async (count, handler, options) => {
      for (let n = 0; n < count; n++) await startOne(handler, options);
      return all.slice(-count).sort((a, b) => (a.key < b.key ? -1 : 1));
    };
    const requestsOf = requestCounter(backend);
    try {
      return await use({ clerk, jobs: queue(clerk, 'q'), backend, cluster, start, requestsOf });
    } finally {
      await Promise.all(all.map(({ stop }) => stop()));
    }
  });
}

function requestCounter(backend: MachineBackend): Fleet['requestsOf'] {
  let requests = 0;
  const [read, execute] = [backend.read.bind(backend), backend.execute.bind(backend)];
  backend.read = (query, reply) => {
    const holdEndsMs = Date.now() + (query.holdMs ?? Infinity);
    return read(query, (answer) => {
      const isEmptyPoll = query.query.type === 'changes' && !Buffer.from(answer).includes('queue/');
      if (!isEmptyPoll && Date.now() < holdEndsMs) requests++;
      reply(answer);
    });
  };
  backend.execute = (command) => {
    requests++;
    return execute(command);
  };
  return async (work) => {
    const before = requests;
    await work();
    await wait(700);
    return requests - before;
  };
}

const hang: JobHandler = (_, { signal }) => untilAborted(signal);

async function addJobs(jobs: Queue, length: number): Promise<string[]> {
  const added = await Promise.all(Array.from({ length }, (_, n) => jobs.add(n)));
  return added.map(({ id }) => id);
}

slow(`a job, a cancel and a stop take few requests with ${MANY} workers`, () =>
  withFleet(async ({ jobs, start, requestsOf }) => {
    const workers = await start(MANY, (job, run) => job.data === null || hang(job, run));
    await wait(10_000);
    // The add, the held take, its acceptance, the end, and a take that finds nothing.
    expect(await requestsOf(() => jobs.add(null))).toBeLessThanOrEqual(6);
    expect(await requestsOf(() => jobs.add(null, { delayMs: 100 }))).toBeLessThanOrEqual(7);
    const [id = ''] = await addJobs(jobs, MANY);
    // Each worker records its long run once.
    await wait(4_500);
    expect(await jobs.counts()).toMatchObject({ running: MANY, ready: 0, delayed: 0 });
    // A stop takes 16 to 32 requests, because the periodic reads of others may fall into its time.
    for (const { stop } of [...workers.slice(0, 1), ...workers.slice(9, 10)])
      expect(await requestsOf(stop)).toBeLessThanOrEqual(32);
    expect(await requestsOf(() => jobs.cancel(id))).toBeLessThanOrEqual(15);
  }),
);

slow('a job begins after its add has returned, and not in a paused queue', () =>
  withFleet(async ({ jobs }) => {
    const [seen, stop] = [[] as string[], new AbortController()];
    const options = { signal: stop.signal };
    const working = jobs.work(({ data }) => seen.push(`ran ${data}`), options);
    for (const data of ['first', 'paused']) {
      await wait(1_000);
      if (data === 'paused') await jobs.pause();
      await jobs.add(data);
      seen.push(`added ${data}`);
    }
    await wait(1_000);
    expect(seen).toEqual(['added first', 'ran first', 'added paused']);
    await jobs.resume();
    await wait(1_000);
    expect(seen.at(-1)).toBe('ran paused');
    stop.abort();
    await working;
  }),
);

slow(`${MANY} workers do not all race for each job under a rate`, () =>
  withFleet(async ({ jobs, start, requestsOf }) => {
    const handler = vi.fn();
    await start(MANY, handler, () => ({ rate: { jobs: 1_000, perMs: 1_000 } }));
    expect(await requestsOf(() => addJobs(jobs, MANY).then(() => wait(1_000)))).toBeLessThan(
      10 * MANY,
    );
    expect(handler).toHaveBeenCalledTimes(MANY);
  }),
);

some.each([
  ['ready', 5, 1_000],
  ['delayed', 1, 1_000],
  ['delayed', 5, 1_000],
])('a %s job starts beside %i frozen workers within %i ms', (state, frozen, withinMs) =>
  withFleet(async ({ jobs, start }) => {
    const handler = vi.fn();
    const workers = await start(6, handler);
    for (const each of workers.slice(0, frozen)) each.freeze();
    for (const count of [1, 2]) {
      const delayMs = state === 'ready' ? 0 : 100;
      await Promise.all([jobs.add(null, { delayMs }), wait(delayMs + withinMs)]);
      expect(handler).toHaveBeenCalledTimes(count);
    }
  }),
);

slow('the jobs of a lost worker run again within a second, although the keeper is frozen', () =>
  withFleet(async ({ clerk, jobs, start }) => {
    const handler = vi.fn(hang);
    const [keeper, , lost] = await start(3, handler);
    await addJobs(jobs, 3);
    await wait(100);
    for (const each of [keeper, lost]) each?.freeze();
    await Promise.all([expire(clerk, lost?.key ?? ''), wait(1_000)]);
    expect(await jobs.counts()).toMatchObject({ ready: 1, running: 2 });
  }),
);

slow('callers of result share a watch, and each gets its own end', () =>
  withFleet(async ({ jobs, backend, start }) => {
    const ids = await addJobs(jobs, OWN_WATCHES_MAX + 50);
    const [leaving, last] = [new AbortController(), ids.length - 1];
    const ends = ids.map((id, n) =>
      jobs.result(id, n === last ? { signal: leaving.signal } : {}).catch(({ code }) => code),
    );
    await wait(100);
    const polls = backend.queries.filter(
      (query) => query.type === 'changes' && query.from !== null,
    );
    expect(polls).toHaveLength(OWN_WATCHES_MAX + 1);
    leaving.abort({ code: 'left' });
    await jobs.cancel(ids[last - 1] ?? '');
    const handler: JobHandler = async ({ data }) => {
      // Some callers of the shared watch end first, and the others outlive it.
      await wait(Number(data) > last - 20 ? 0 : Number(data));
      return data === last - 2 ? Promise.reject(new Error('no')) : data;
    };
    await start(1, handler, () => ({ concurrency: ids.length, attempts: 1 }));
    const done = [...ids.keys()].slice(0, -3);
    expect(await Promise.all(ends)).toEqual([...done, 'JOB_FAILED', 'JOB_CANCELLED', 'left']);
  }),
);

test('all callers of result learn that the cluster was replaced', () =>
  withFleet(async ({ jobs, cluster }) => {
    const ids = await addJobs(jobs, OWN_WATCHES_MAX + 2);
    const codes: string[] = [];
    for (const id of ids) jobs.result(id).catch(({ code }) => codes.push(code));
    await wait(100);
    Object.assign(cluster.member(0), { clusterId: 8n, life: 'restored' });
    cluster.cutAll();
    await wait(2_000);
    expect(codes).toEqual(ids.map(() => 'CLUSTER_REPLACED'));
  }));

/** Starts a prefetching worker whose one handler hangs in job 20 of 30. */
async function hangWithPrefetched({ jobs, start }: Fleet) {
  const [worker] = await start(
    1,
    (job, run) => job.data !== 20 || hang(job, run),
    () => ({ prefetch: true, graceMs: 1_000 }),
  );
  const ids = await addJobs(jobs, 30);
  await wait(100);
  expect((await jobs.counts()).running).toBeGreaterThan(3);
  return { worker: worker as Process, ids };
}

slow.each([
  ['a slow handler', 500],
  ['a stop', 20],
])('prefetched jobs go back after %s, within %i ms', (cause, withinMs) =>
  withFleet(async (fleet) => {
    const { worker } = await hangWithPrefetched(fleet);
    if (cause === 'a stop') void worker.stop();
    await wait(withinMs);
    expect(await fleet.jobs.counts()).toMatchObject({ running: 1, ready: 9 });
  }),
);

slow.each([
  [0, 1],
  [500, 2],
])('a death after %i ms counts for no prefetched job, and the begun one has run %i', (ms, run) =>
  withFleet(async (fleet) => {
    const { worker, ids } = await hangWithPrefetched(fleet);
    await wait(ms);
    worker.freeze();
    await expire(fleet.clerk, worker.key);
    const onError = vi.fn();
    await fleet.start(
      1,
      (job) => job.run,
      () => ({ onError }),
    );
    const runs = await Promise.all(ids.slice(20).map((id) => fleet.jobs.result(id)));
    expect(runs).toEqual([run, ...Array(9).fill(1)]);
    expect(onError).toHaveBeenCalledTimes(run - 1);
  }),
);

slow('a prefetched job does not start after its cancel', () =>
  withFleet(async ({ jobs, start }) => {
    const ids = await addJobs(jobs, 30);
    const handler = vi.fn<JobHandler>(async ({ data }) => {
      if (data !== 20) return null;
      const state = (await jobs.inspect(ids[21] ?? ''))?.state;
      return await wait(20, [state, await jobs.cancel(ids[21] ?? '')]);
    });
    await start(1, handler, () => ({ prefetch: true }));
    expect(await jobs.result(ids[20] ?? '')).toEqual(['running', true]);
    await jobs.result(ids[29] ?? '');
    expect(handler).toHaveBeenCalledTimes(29);
  }),
);

const SEEDS = seedsOr(sized({ quick: 1, wide: 4, full: 10, exhaustive: 100 }));

test.each(SEEDS)('unequal workers keep a rate, and use it (seed %i)', (seed) =>
  withFleet(async ({ jobs, start }) => {
    const [prng, times] = [new Prng(seed), [] as number[]];
    const rate = { jobs: 30 + prng.below(30), perMs: 2_000 };
    const handler = () => wait(prng.below(20), times.push(Date.now()));
    await start(2 + prng.below(6), handler, () => ({ rate, concurrency: 1 + prng.below(3) }));
    await addJobs(jobs, 3 * rate.jobs);
    await wait(3 * rate.perMs);
    expect(times).toHaveLength(3 * rate.jobs);
    const gaps = times.slice(rate.jobs).map((ms, at) => ms - Number(times[at]));
    expect(Math.min(...gaps)).toBeGreaterThan(rate.perMs - 10);
  }),
);

slow.each(SEEDS)('a rate counts only the jobs that were taken (seed %i)', (seed) =>
  withFleet(async ({ jobs, start }) => {
    const [prng, rate] = [new Prng(seed), { jobs: 100, perMs: 3_600_000 }];
    const handler = vi.fn(() => wait(prng.below(10)));
    await start(6, handler, () => ({ rate, concurrency: 2 }));
    for (let added = 0; added <= rate.jobs; await wait(prng.below(30)))
      added += (await addJobs(jobs, 1 + prng.below(6))).length;
    await wait(2_000);
    expect(handler).toHaveBeenCalledTimes(rate.jobs);
  }),
);

slow.each(SEEDS)('shortcuts change no outcome beside a job that kills workers (seed %i)', (seed) =>
  withFleet(async ({ clerk, jobs, start }) => {
    const prng = new Prng(seed);
    const random = () => prng.below(1_000) / 1_000;
    const plans: { id: string; group?: string }[] = Array.from({ length: 60 }, (_, n) => ({
      id: `${n}`,
      ...[{}, {}, {}, { group: 'g' }, { delayMs: prng.below(300) }, { priority: 1 }][prng.below(6)],
    }));
    const poison = `${20 + prng.below(40)}`;
    const handler: JobHandler = async ({ id, group }, { tx, signal, step }) => {
      if (id === poison) {
        await crashWorkerOf(clerk, id);
        await untilAborted(signal);
      }
      if (id.endsWith('7')) await step('step', (own) => own.tx.increment(`count/${id}`));
      else tx.increment(`count/${id}`);
      if (group !== null) tx.append('log', `${id} `);
      await wait(random() < 0.05 ? 700 : prng.below(3));
    };
    const options = { concurrency: 1 + prng.below(4), attempts: 1 };
    const workers = await start(1 + prng.below(4), handler, (own) => ({
      ...options,
      ...drawShortcuts(own, random),
    }));
    await Promise.all(plans.map((plan) => jobs.add(null, plan)));
    await Promise.allSettled(plans.map(({ id }) => jobs.result(id)));
    for (const { stop } of workers) await stop();
    const harmless = plans.filter(({ id }) => id !== poison);
    expect(await clerk.getMany(harmless.map(({ id }) => `count/${id}`))).toEqual(
      harmless.map(() => '1'),
    );
    expect(await clerk.get('log')).toBe(
      harmless.map(({ id, group }) => (group ? `${id} ` : '')).join(''),
    );
    expect([await leftovers(clerk), await jobs.failed()]).toMatchObject([[], [{ id: poison }]]);
  }),
);
