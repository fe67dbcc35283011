import { Login, limitUser } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { enableLogin, PASSWORD } from './harness/etcd-api.js';
import { alternate, print, printColumns, printLatencies } from './harness/figures.js';
import { etcdLoad, MANY_KEYS, PUT, startClerkLoad } from './harness/load.js';
import { keyOf, sleep, steadily, VALUE } from './harness/loops.js';
import { sum } from './harness/machine.js';
import { count, define, settings, sized } from './harness/options.js';

/** @import { Timing } from './harness/loops.js' */
/** @typedef {'alone' | 'a clerk' | "etcd's API"} Side */

/** @type {Side[]} */
const FLOODS = ['a clerk', "etcd's API"];
const PUT_EVERY_MS = 4;

export const benchmark = define({
  title: 'puts while another user floods the cluster',
  method: `
The calm user sends a put every 4 ms. The busy user keeps 1,000 puts outstanding, through a clerk
or through etcd's API at all members. A first round meets cold code, and has no goal. Floods
without a limit run last, because the members clean up after them.`,
  options: {
    limit: count('requests per second of the busy user at each member', { full: 500, short: 500 }),
    rounds: count('rounds', { full: 12, short: 1 }),
    seconds: count('seconds of each side in a round', { full: 5, short: 0.1 }),
  },
  async run({ limit, rounds, seconds }) {
    const cluster = await startCluster({ size: sized({ full: 3, short: 1 }) });
    await enableLogin(cluster, ['busy', 'calm']);
    const root = { endpoints: cluster.urls, auth: new Login({ user: 'root', password: PASSWORD }) };
    const measure = await prepare(cluster, seconds);
    /** @param {number} rounds @param {Side[]} sides */
    const run = (rounds, sides = ['alone', ...FLOODS]) => alternate({ rounds, sides }, measure);

    await run(2, ['alone']);
    await limitUser(root, 'busy', { requestsPerSecond: limit });
    if (!settings.short) report('with a limit, on cold code', await run(1));
    report('with a limit', await run(rounds), { goal: '≤ 2 ×' });
    await limitUser(root, 'busy', { requestsPerSecond: null });
    report('without a limit', await run(Math.min(rounds, 5)));
  },
});

/** @param {import('./harness/clusters.js').Cluster} cluster @param {number} seconds */
async function prepare(cluster, seconds) {
  const { urls, token } = cluster;
  const calm = await connect(cluster, { auth: { user: 'calm', password: PASSWORD } });
  const outstanding = sized({ full: 1_000, short: 30 });
  const warmUpSeconds = sized({ full: 1, short: 0.1 });
  // One process serves all rounds. A new one would compile its code on the members' cores.
  const busy = startClerkLoad(cluster, { user: 'busy', password: PASSWORD });
  await busy.run({ call: 'put', measured: { calls: 1 } });
  const keys = { prefix: 'key/busy', count: outstanding };
  const [warmUp, measured] = [
    { outstanding, seconds: warmUpSeconds },
    { outstanding, seconds },
  ];
  const load = {
    ...PUT,
    token,
    keys: { ...MANY_KEYS, count: outstanding },
    warmUpSeconds,
    seconds,
  };
  const streams = Math.ceil(outstanding / urls.length);
  const floods = {
    alone: () => [],
    'a clerk': () => [busy.run({ call: 'put', keys, warmUp, measured })],
    "etcd's API": () => urls.map((url) => etcdLoad(url, { ...load, connections: 1, streams })),
  };
  const loop = { calls: (1_000 * seconds) / PUT_EVERY_MS, everyMs: PUT_EVERY_MS };
  return async (/** @type {Side} */ side) => {
    const [puts, ...rates] = await Promise.all([
      sleep(1_000 * warmUpSeconds).then(() =>
        steadily(loop, (n) => calm.put(keyOf('key/calm', n % 1_000), VALUE)),
      ),
      ...floods[side](),
    ]);
    return { ...puts, busy: sum(rates.map(({ perSecond }) => perSecond)) };
  };
}

/**
 * @param {string} title
 * @param {(side: Side, figure: 'busy' | keyof Timing) => number[]} figures
 * @param {{ goal?: import('./harness/figures.js').Goal }} bound
 */
function report(title, figures, bound = {}) {
  console.log(title);
  for (const side of FLOODS) {
    printColumns(`beside ${side}`, 'alone');
    printLatencies(figures, { side, base: 'alone', ...bound });
    print('puts per second of the busy user', figures(side, 'busy'));
  }
}
