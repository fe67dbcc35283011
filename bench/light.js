import { loadRecipes } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { expectCount, print } from './harness/figures.js';
import { repeat, steadily, until } from './harness/loops.js';
import { anonymousMib } from './harness/machine.js';
import { count, define } from './harness/options.js';

const PERIODS = 8;

export const benchmark = define({
  title: 'memory under a light load',
  method: `
The members start without the variables that limit memory. Each order is a call of once that adds a
job. The job takes a lock, reports its progress, and commits a transaction. The time is divided into
${PERIODS} periods, and each line gives the samples of the largest member in one period.`,
  options: {
    seconds: count('duration', { full: 4_800, short: 1 }),
    orders: count('orders a second', { full: 3, short: 8 }),
    members: count('members', { full: 3, short: 1 }),
  },
  async run({ seconds, orders, members }) {
    const cluster = await startCluster({ size: members, hasMemoryVariables: false });
    const { once, queue } = await loadRecipes(cluster.dist);
    const clerk = await connect(cluster);
    const jobs = queue(clerk, 'orders');
    const stop = new AbortController();
    const working = jobs.work(
      async ({ id, data }, { tx, progress }) => {
        const lock = await clerk.lock(`stock/${id}`);
        await progress('reserved');
        await lock.release();
        tx.put(`shipped/${id}`, JSON.stringify(data));
      },
      { concurrency: 10, signal: stop.signal },
    );
    const calls = Math.ceil((seconds * orders) / PERIODS);
    for (let period = 1; period <= PERIODS; period++) {
      const during = steadily({ calls, everyMs: 1_000 / orders }, (n) =>
        once(clerk, `order-${period}-${n}`, () => jobs.add({ n, text: 'x'.repeat(200) })),
      );
      /** @type {number[]} */
      const samples = [];
      await repeat({ during, restMs: Math.min(seconds, 1_000) }, async () =>
        samples.push(Math.max(...cluster.members.map(anonymousMib))),
      );
      print(`anonymous MiB, up to ${(period * seconds) / PERIODS} s`, samples, { goal: '≤ 100' });
    }
    await until('the last job', async () => (await jobs.counts()).ready === 0);
    stop.abort();
    await working;
    expectCount('failed jobs', { got: (await jobs.counts()).failed, wanted: 0 });
  },
});
