import { connect, memberOf, NO_QUOTA, startCluster } from './harness/clusters.js';
import { call, fill } from './harness/etcd-api.js';
import { printUnderLoad } from './harness/load.js';
import { count, define } from './harness/options.js';

export const benchmark = define({
  title: 'HashKV of a large state',
  method: 'One member hashes values of 1 KiB, beside a light load.',
  options: { mib: count('size of the values, MiB', { full: 1_024, short: 2 }) },
  async run({ mib }) {
    const cluster = await startCluster({ size: 1, flags: NO_QUOTA });
    await fill(cluster, { keys: 1_024 * mib, valueBytes: 1_024 });
    const HashKV = () => call(memberOf(cluster, 0).url, '/etcdserverpb.Maintenance/HashKV');
    await printUnderLoad(await connect(cluster), { HashKV }, { seconds: '≤ 5', readP99: '≤ 20' });
  },
});
