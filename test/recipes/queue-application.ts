import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../src/client/index.ts';
import { queue } from '../../src/recipes/queue/index.ts';
import type { ProcessContext, SimulateOptions } from '../../src/sim/app/index.ts';
import { audit, type Tried, type Wish } from './queue-audit.ts';

interface State {
  readonly tried: Tried[];
  ticks: number;
}

/** After a restart, it repeats the add that was not acknowledged. */
async function producer({ clerk, signal, state, name }: ProcessContext<State>): Promise<void> {
  const jobs = queue<Wish>(clerk, 'q');
  while (!signal.aborted) {
    let job = state.tried.find(({ id, endedAt }) => id.startsWith(name) && endedAt === null);
    if (job === undefined) {
      const group = [null, 'a', 'b', 'c'][Math.floor(Math.random() * 4)] ?? null;
      const data = { hasChild: Math.random() < 0.2, failsOnce: Math.random() < 0.2 };
      job = { id: `${name}-${state.ticks}`, group, data, beganAt: state.ticks++, endedAt: null };
      state.tried.push(job);
    }
    const { id, group, data } = job;
    const options = group === null ? { id, delayMs: Math.random() < 0.5 ? 0 : 700 } : { id, group };
    if (Math.random() < 0.7) await jobs.add(data, options);
    else await clerk.atomically((tx) => jobs.add(data, { ...options, tx }));
    job.endedAt = state.ticks++;
    await sleep(Math.random() * 1_500);
  }
}

/** Ends the leases of workers early. Only the fence then stops a worker that has not heard of it. */
async function operator({ clerk, signal }: ProcessContext<State>): Promise<void> {
  while (!signal.aborted) {
    await sleep(Math.random() * 4_000);
    const { entries } = await clerk.range({ prefix: 'queue/q/worker/' });
    const lease = entries[Math.floor(Math.random() * entries.length)]?.lease;
    if (lease !== undefined) await clerk.leases.revoke(lease);
  }
}

function work(
  clerk: Clerk,
  signal: AbortSignal,
  isFenced: boolean,
  leaseTtlMs = 2_000,
): Promise<void> {
  const jobs = queue<Wish>(clerk, 'q');
  const options = { concurrency: 3, attempts: 1_000, backoffMs: 100, backoffMsMax: 1_000 };
  return jobs.work(
    async ({ id, group, data, attempt }, { tx, progress }) => {
      if (!isFenced) tx.require = () => {};
      if (data.hasChild) {
        void progress('adding');
        await jobs.add({}, { tx, id: `${id}.child`, ...(group !== null && { group }) });
      }
      await sleep(Math.random() * 600);
      tx.append(`log/${group ?? id}`, `${id} `);
      if (data.failsOnce && attempt === 1) throw new Error('planned');
    },
    { ...options, leaseTtlMs, graceMs: 200, onError: () => {}, signal },
  );
}

/** Producers and workers of one queue. `isFenced: false` plants a bug. */
export function application(isFenced: boolean): SimulateOptions<State> {
  return {
    setup: () => ({ tried: [], ticks: 0 }),
    processes: {
      p: producer,
      r: producer,
      operator,
      a: ({ clerk, signal }) => work(clerk, signal, isFenced),
      b: ({ clerk, signal }) => work(clerk, signal, isFenced, 15_000),
    },
    faultsMs: 15_000,
    calmMs: 1_000,
    async check({ clerk, state }) {
      const stop = new AbortController();
      const draining = work(clerk, stop.signal, true);
      for (let looks = 0; looks < 100; looks++) {
        await sleep(500);
        const { workers, ...counts } = await queue(clerk, 'q').counts();
        if (workers === 1 && Object.values(counts).every((count) => count === 0)) break;
      }
      stop.abort();
      await draining;
      await audit(clerk, state.tried);
    },
  };
}
