/** Measures how long a clerk's writes pause when the leader dies. */
import { importFrom, leaderOf, post } from '../clusters.js';

/** Puts before and after each kill. The first answer after it may still be the old leader's. */
const PUTS = 10;

/**
 * Returns the longest put around each kill. The last victim stays dead.
 * @param {import('./round.js').Run} run @returns {Promise<number[]>}
 */
export async function failoverPausesMs({ cluster, store, dist, kills }) {
  const { Clerk } = await importFrom(dist, 'client');
  const clerk = await Clerk.connect({ endpoints: cluster.urls, store, requestTimeoutMs: 60_000 });
  const longestPutMs = async () => {
    let longestMs = 0;
    for (let i = 0; i < PUTS; i++) {
      const startMs = performance.now();
      await clerk.put('failover', 'value');
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
    return longestMs;
  };
  const pausesMs = [];
  try {
    for (;;) {
      await longestPutMs();
      const at = cluster.urls.indexOf(await leaderOf(cluster));
      const [during] = await Promise.all([longestPutMs(), cluster.kill(at)]);
      pausesMs.push(Math.max(during, await longestPutMs()));
      if (pausesMs.length === kills) return pausesMs;
      await cluster.restart(at);
      // A linearizable read returns only when the member has caught up.
      await post(cluster.urls[at], 'kv/range', { body: { key: btoa('failover') } });
    }
  } finally {
    await clerk.close();
  }
}
