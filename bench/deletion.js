import { setTimeout as sleep } from 'node:timers/promises';
import { connect, NO_QUOTA, startCluster } from './harness/clusters.js';
import { fill, leaderOf, post } from './harness/etcd-api.js';
import { expectCount, print } from './harness/figures.js';
import { keyOf, repeat, scatter, VALUE } from './harness/loops.js';
import { count, define, sized } from './harness/options.js';

export const benchmark = define({
  title: 'Puts while a large prefix is deleted in parts',
  method: `
Three members get the keys in scattered order. One clerk deletes them with deleteInParts, and then
the history is compacted. Another clerk puts a key all the time, with 5 ms between two puts.
Each phase includes a rest of two seconds, in which the members flush.`,
  options: {
    keys: count('keys of the prefix', { full: 1_000_000, short: 2_000 }),
    bytes: count('bytes of a value', { full: 256, short: 256 }),
  },
  async run({ keys, bytes }) {
    const cluster = await startCluster({ flags: NO_QUOTA });
    await fill(cluster, { keys, valueBytes: bytes, keyAt: (n) => keyOf('old', scatter(n, keys)) });
    const [writer, deleter] = [await connect(cluster), await connect(cluster)];
    const put = () => writer.put('steady', VALUE);
    const restMs = sized({ full: 2_000, short: 50 });
    await put();
    await sleep(restMs);
    const { url, term } = await leaderOf(cluster);
    const phases = {
      'no other work': () => sleep(restMs),
      async 'deletion in parts'() {
        const { deleted } = await deleter.deleteInParts({ prefix: 'old/' });
        expectCount('deleted keys', { got: deleted, wanted: keys });
      },
      async 'its compaction'() {
        await post(url, 'kv/compaction', { revision: (await put()).revision, physical: true });
      },
    };
    for (const [name, work] of Object.entries(phases)) {
      const during = work().then(() => sleep(restMs));
      const { ms, p99, max } = await repeat({ restMs: 5, during }, put);
      print(`${name}, s`, (ms - restMs) / 1_000);
      print('  p99 of puts, ms', p99);
      print('  longest put, ms', max, { goal: '≤ 250' });
    }
    print('elections', (await leaderOf(cluster)).term - term, { goal: '≤ 0' });
  },
});
