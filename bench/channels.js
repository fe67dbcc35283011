import { connect, startCluster } from './harness/clusters.js';
import { enableLogin, PASSWORD } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { keyOf, repeat, VALUE } from './harness/loops.js';
import { count, define, sized } from './harness/options.js';

export const benchmark = define({
  title: 'a clerk on fetch against one on HTTP/2',
  method: `
Two clerks put values of 128 bytes in turn. Both talk to the leader of three members, without a
proxy. Behind a balancer, a follower adds one round trip between members on either channel.`,
  options: {
    rounds: count('rounds', { full: 5, short: 1 }),
    calls: count('single puts a round; 30 times as many are outstanding', {
      full: 2_000,
      short: 5,
    }),
  },
  async run({ rounds, calls }) {
    const cluster = await startCluster({ size: sized({ full: 3, short: 1 }) });
    const onHttp2 = await connect(cluster, {});
    await onHttp2.put('first', '');
    const endpoints = (await onHttp2.status()).leader?.clientUrls ?? [];
    const onFetch = await connect(cluster, { endpoints, fetch: true });
    const plan = { rounds, sides: [onFetch, onHttp2], warmsUp: true };
    const figures = await alternate(plan, async (clerk) => {
      /** @param {number} n */
      const put = (n) => clerk.put(keyOf('k', n % 10_000), VALUE);
      const { p50 } = await repeat({ calls }, put);
      const { perSecond } = await repeat({ calls: 30 * calls, outstanding: 1_000 }, put);
      return { p50, perSecond };
    });
    printColumns('fetch', 'HTTP/2');
    print('a single put, ms', figures(onFetch, 'p50'), {
      baseline: figures(onHttp2, 'p50'),
      goal: '≤ 2 ×',
    });
    print('puts a second, 1,000 outstanding', figures(onFetch, 'perSecond'), {
      baseline: figures(onHttp2, 'perSecond'),
      goal: '≥ 0.5 ×',
    });
    await enableLogin(cluster, ['ann']);
    let posts = 0;
    const fresh = await connect(cluster, {
      auth: { user: 'root', password: PASSWORD },
      fetch: (url, init) => {
        posts++;
        return fetch(url, init);
      },
    });
    await fresh.put('first', '');
    print('round trips of a first write with its login', [posts], { goal: '≤ 3' });
  },
});
