/** How late a distant clerk sees the changes of one key, while other keys change quickly. */
import { closeCluster, connect } from '../harness/clusters.js';
import { call } from '../harness/etcd-api.js';
import { keyOf, steadily } from '../harness/loops.js';
import { TXN_REQUEST } from '../harness/messages.js';
import { startDistantCluster } from './cluster.js';

export const OTHER_WRITES_PER_SECOND = 5_000;
const PUTS_PER_TXN = 100;

/** The longest lag, in milliseconds. @param {number} roundTripMs @param {number} seconds */
export async function watchLagMs(roundTripMs, seconds) {
  const cluster = await startDistantCluster({ size: 1 });
  const [url = ''] = cluster.urls;
  const clerk = await connect({ ...cluster, urls: cluster.farUrls });
  const watch = await clerk.watch('watched');
  cluster.clientLink.set({ roundTripMs });
  const everyMs = (1_000 * PUTS_PER_TXN) / OTHER_WRITES_PER_SECOND;
  const calls = Math.ceil((1_000 * seconds) / everyMs);
  const others = Array.from({ length: PUTS_PER_TXN }, (_, n) => keyOf('other', n));
  const writes = steadily({ calls, everyMs }, () => {
    const value = Buffer.from(`${performance.now()}`);
    const success = [...others, 'watched'].map((key) => ({
      request_put: { key: Buffer.from(key), value },
    }));
    return call(url, '/etcdserverpb.KV/Txn', TXN_REQUEST.encode({ success }));
  });
  let [seen, lagMs] = [0, 0];
  for await (const { events } of watch) {
    for (const event of events) {
      if (event.type === 'put')
        lagMs = Math.max(lagMs, performance.now() - Number(event.entry.value));
    }
    seen += events.length;
    if (seen === calls) break;
  }
  await writes;
  await closeCluster(cluster);
  return lagMs;
}
