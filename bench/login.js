import { installedStores, startCluster } from './harness/clusters.js';
import { enableLogin, leaderOf, logIn } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { repeat } from './harness/loops.js';
import { countCpu } from './harness/machine.js';
import { count, define, sized } from './harness/options.js';

export const benchmark = define({
  title: 'a login with a password, beside etcd',
  method: `
Three members of each system run at the same time, with the default bcrypt cost of 10. Their
leaders get logins in alternating rounds, one at a time.`,
  options: {
    rounds: count('rounds', { full: 10, short: 1 }),
    logins: count('logins a round', { full: 20, short: 2 }),
  },
  async run({ rounds, logins }) {
    const [sides, clusters] = [installedStores(), new Map()];
    for (const store of sides) {
      const cluster = await startCluster({ store, size: sized({ full: 3, short: 1 }) });
      const { url } = await leaderOf(cluster);
      await enableLogin(cluster, ['ann']);
      // etcd 3.5.30 tells its status only to root.
      cluster.token = await logIn(url, 'root');
      clusters.set(store, cluster);
    }
    const figures = await alternate({ rounds, sides, warmsUp: true }, async (store) => {
      const { url } = await leaderOf(clusters.get(store));
      const used = countCpu(clusters.get(store).members);
      const { p50 } = await repeat({ calls: logins }, () => logIn(url, 'ann'));
      return { 'time of a login, ms': p50, 'CPU time of all members, ms': used().cpuMs / logins };
    });
    printColumns('Quorate', 'etcd');
    for (const name of /** @type {const} */ ([
      'time of a login, ms',
      'CPU time of all members, ms',
    ])) {
      print(name, figures('quorate', name), { baseline: figures('etcd', name), goal: '≤ 1.2 ×' });
    }
  },
});
