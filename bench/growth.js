import { CHILDREN } from './growth/children.js';
import { DUE } from './growth/due.js';
import { countRequests, meter } from './growth/meter.js';
import { STORED } from './growth/stored.js';
import { TENANTS } from './growth/tenants.js';
import { VERSIONS } from './growth/versions.js';
import { WAITING } from './growth/waiting.js';
import { loadRecipes } from './harness/build.js';
import { closeCluster, connect, memberOf, startCluster } from './harness/clusters.js';
import { print } from './harness/figures.js';
import { HAS_SCHEDSTAT } from './harness/machine.js';
import { count, define, sized, someOf, UsageError } from './harness/options.js';

const SCENES = { ...WAITING, ...STORED, ...VERSIONS, ...TENANTS, ...DUE, ...CHILDREN };

export const benchmark = define({
  title: 'costs that grow faster than their work',
  method: `
Each scene has a new member. Each row does one unit of work at several sizes. It counts the clerks'
requests without keep-alives and idle polls, their bytes, and the CPU time of the main threads of
member and clerks. A row is BAD if the last size needs 2.5 times the requests of the size before,
4 times the bytes, 3 times the CPU time or 10 times the wait. Rows that must grow say "grows".
Some rows also count the rows that clerks read and the bytes of history, which may grow 1.5 times,
or the bytes that the store gains, which may grow 3 times.`,
  options: {
    only: someOf(Object.keys(SCENES)),
    rounds: count('rounds', { full: 1, short: 1 }),
    stock: count('the larger backlog', { full: 50_000, short: 1_000, min: 10_000 }),
  },
  async run({ only, rounds, stock }) {
    if (!HAS_SCHEDSTAT) throw new UsageError("this benchmark needs Linux's /proc");
    await countRequests();
    // Each round uses up some of the smaller backlog.
    const stocks = [
      Math.max(Math.ceil(stock / 10), sized({ full: 700 * (rounds + 1), short: 700 * rounds })),
      stock,
    ];
    for (const [name, runScene] of Object.entries(SCENES)) {
      if (only !== null && !only.includes(name)) continue;
      console.log(name);
      const cluster = await startCluster({ size: 1 });
      Object.assign(meter, { rounds, pid: memberOf(cluster, 0).member.pid });
      const [clerk, recipes] = [await connect(cluster), await loadRecipes(cluster.dist)];
      await runScene({ cluster, clerk, recipes, stocks });
      await closeCluster(cluster);
    }
    print('bad rows', meter.badRows, { goal: '≤ 0' });
  },
});
