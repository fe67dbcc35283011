import { startCluster } from './harness/clusters.js';
import { enableLogin } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { costPerCall, GET, PUT } from './harness/load.js';
import { count, define, flag, sized } from './harness/options.js';

export const benchmark = define({
  title: 'puts with and without a login',
  method: `
Two clusters of three members run at the same time. Their leaders get 1,000 outstanding calls in
turn. The user may write a range of keys. The goal is about the CPU time of all members.`,
  options: {
    get: flag('linearizable gets instead of puts'),
    rounds: count('rounds', { full: 8, short: 1 }),
    calls: count('calls a round', { full: 60_000, short: 200 }),
  },
  async run({ get, rounds, calls }) {
    const size = sized({ full: 3, short: 1 });
    const [open, closed] = [await startCluster({ size }), await startCluster({ size })];
    await enableLogin(closed, ['ann']);
    const plan = { rounds, sides: [open, closed], warmsUp: true };
    const figures = await alternate(plan, async (cluster) => {
      const { cpuUs, perSecond } = await costPerCall(cluster, get ? GET : PUT, calls);
      return { perSecond, perCpu: 1e6 / cpuUs };
    });
    printColumns('with a login', 'without');
    print('calls per second', figures(closed, 'perSecond'), {
      baseline: figures(open, 'perSecond'),
    });
    const baseline = figures(open, 'perCpu');
    print('calls per second of CPU time', figures(closed, 'perCpu'), { baseline, goal: '≥ 0.9 ×' });
  },
});
