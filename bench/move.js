import { connect, startCluster } from './harness/clusters.js';
import { fill } from './harness/etcd-api.js';
import { alternate, expectCount, print, printColumns } from './harness/figures.js';
import { keyOf, timeMs } from './harness/loops.js';
import { count, define, sized } from './harness/options.js';

export const benchmark = define({
  title: 'rivals that move keys, and scans',
  method: `
Each worker is a clerk that takes jobs with \`move\`. Workers on one queue are compared with
workers that have a queue each. Then one clerk scans two spans of different sizes.`,
  options: {
    workers: count('workers', { full: 50, short: 5 }),
    jobs: count('jobs a round', { full: 10_000, short: 100 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ workers, jobs, rounds }) {
    const cluster = await startCluster({ size: sized({ full: 3, short: 1 }) });
    const clerks = await Promise.all(Array.from({ length: workers }, () => connect(cluster)));
    const plan = { rounds, sides: [...new Set([workers, 1])], warmsUp: true };
    const figures = await alternate(plan, async (queues, round) => {
      /** @param {number} n */
      const queueOf = (n) => `${round}-${queues}/${n % queues}`;
      await fill(cluster, { keys: jobs, valueBytes: 3, keyAt: (n) => keyOf(queueOf(n), n) });
      let got = 0;
      const ms = await timeMs(() =>
        Promise.all(
          clerks.map(async (clerk, n) => {
            const [queue, done] = [{ prefix: `${queueOf(n)}/` }, `${round}-${queues}/done/`];
            while ((await clerk.move(queue, done, { limit: 1 })).entries.length > 0) got++;
          }),
        ),
      );
      expectCount('jobs', { got, wanted: jobs });
      return { rate: (1_000 * jobs) / ms };
    });
    printColumns('one queue', 'a queue each');
    print('jobs per second', figures(1, 'rate'), { baseline: figures(workers, 'rate') });

    const clerk = await connect(cluster);
    for (const keys of [2 * jobs, 20 * jobs]) {
      await fill(cluster, { keys, valueBytes: 3, keyAt: (n) => keyOf(`scan${keys}`, n) });
      let got = 0;
      const ms = await timeMs(async () => {
        for await (const _entry of clerk.scan({ prefix: `scan${keys}/` })) got++;
      });
      expectCount('keys', { got, wanted: keys });
      print(`scan of ${keys} keys, per second`, (1_000 * keys) / ms);
    }
  },
});
