import { randomBytes } from 'node:crypto';
import { bytes, int, MessageType } from './harness/build.js';
import { connect, startCluster } from './harness/clusters.js';
import { call, fill, leaderOf } from './harness/etcd-api.js';
import { alternate, print, printColumns, printLatencies } from './harness/figures.js';
import { startGenerator } from './harness/load.js';
import { keyOf, median, repeat, sleep, VALUE } from './harness/loops.js';
import { count, define, sized } from './harness/options.js';

/** @import { Served } from './dashboard/viewers.js' */

const HOUR_MS = 3_600_000;
const OPEN_SESSION = new MessageType('OpenSession', {
  name: bytes(1),
  nonce: bytes(2),
  ttlMs: int(3),
});

export const benchmark = define({
  title: "puts beside viewers of the leader's dashboard",
  method: `
Phases with and without viewers alternate on three members. The cluster has a session for every
hundred keys, 200 leases and 20 locks. The viewers are a process of their own, and make the page's
requests without rendering. They are spread evenly over its seven views. Each viewer of the keys
also searches for a random prefix every three seconds.`,
  options: {
    keys: count('keys', { full: 1_000_000, short: 1_000 }),
    viewers: count('viewers; 0 shows the noise', { full: 100, short: 7, min: 0 }),
    outstanding: count('outstanding puts', { full: 100, short: 10 }),
    rounds: count('rounds', { full: 16, short: 1 }),
  },
  async run({ keys, viewers, outstanding, rounds }) {
    const cluster = await startCluster({ size: sized({ full: 3, short: 1 }) });
    const clerk = await populate(cluster, keys);
    const generator = startGenerator(new URL('./dashboard/viewers.js', import.meta.url));
    /** @param {number} count @returns {Promise<Served>} */
    const setViewers = async (count) =>
      generator.ask({ url: (await leaderOf(cluster)).url, count });
    /** @param {number} n */
    const put = (n) => clerk.put(`load/${n % 1_000}`, VALUE);
    const seconds = sized({ full: 2, short: 0.2 });
    const plan = { rounds, sides: ['alone', 'viewed'], warmsUp: true };
    const figures = await alternate(plan, async (side) => {
      // The pause lets the member merge equal views, or notice that the viewers have left.
      const during = setViewers(side === 'alone' ? 0 : viewers).then(() => sleep(500 * seconds));
      await repeat({ outstanding, during }, put);
      return repeat({ outstanding, seconds }, put);
    });
    const served = await setViewers(0);
    await generator.close();
    printColumns(`${viewers} viewers`, 'no viewer');
    printLatencies(figures, { side: 'viewed', base: 'alone', goal: '≤ 1.1 ×' });
    if (viewers > 0) print('updates of a viewer, per second', served.lines / served.seconds);
    if (served.searchesMs.length > 0) print('a search, p50, ms', median(served.searchesMs));
  },
});

/** @param {import('./harness/clusters.js').Cluster} cluster @param {number} keys */
async function populate(cluster, keys) {
  const { url } = await leaderOf(cluster);
  await repeat({ outstanding: 100, calls: Math.ceil(keys / 100) }, (n) => {
    const session = { name: Buffer.from(`worker-${n}`), nonce: randomBytes(16), ttlMs: HOUR_MS };
    return call(url, '/quorate.v1.Clerk/OpenSession', OPEN_SESSION.encode(session));
  });
  /** @param {number} n */
  const keyAt = (n) => keyOf(keyOf('key', Math.floor(n / 100)), n % 100);
  await fill(cluster, { keys, valueBytes: 32, keyAt });
  const clerk = await connect(cluster);
  await repeat({ outstanding: 20, calls: 200 }, async (n) => {
    const lease = await clerk.lease({ ttlMs: HOUR_MS });
    if (n < 20) await clerk.lock(`lock-${n}`, { lease });
    else await clerk.put(`services/${n}`, 'up', { lease: lease.id });
  });
  return clerk;
}
