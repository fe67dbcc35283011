import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { connect, memberOf, NO_QUOTA, startCluster, startMember } from './harness/clusters.js';
import { call, fill, leaderOf, range, under } from './harness/etcd-api.js';
import { expectCount, print, printColumns } from './harness/figures.js';
import { printUnderLoad } from './harness/load.js';
import { keyOf, repeat } from './harness/loops.js';
import { sum } from './harness/machine.js';
import { COMPACTION_REQUEST } from './harness/messages.js';
import { count, define } from './harness/options.js';

const GROUP_KEYS = 100;
const VALUE_BYTES = 8_000;

export const benchmark = define({
  title: 'giving back half of a large state, under load',
  method: `
One member deletes every other hundred keys, compacts and defragments, beside a light load.
It needs free disk space of twice the size.`,
  options: { mb: count('size of the values, MB', { full: 4_000, short: 4 }) },
  async run({ mb }) {
    const pairs = Math.ceil((mb * 1e6) / (2 * GROUP_KEYS * VALUE_BYTES));
    const cluster = await startCluster({ size: 1, flags: NO_QUOTA });
    const { member, url } = memberOf(cluster, 0);
    await fill(cluster, {
      keys: 2 * pairs * GROUP_KEYS,
      valueBytes: VALUE_BYTES,
      keyAt: (n) => keyOf(keyOf('key', Math.floor(n / GROUP_KEYS)), n),
    });
    // A restart drops the garbage and the caches that the writes have left.
    await member.close();
    await startMember(member);
    const clerk = await connect(cluster);
    const baseline = stateMb(cluster.directory);
    const steps = {
      delete: () => repeat({ calls: pairs }, (n) => clerk.delete({ prefix: keyOf('key', 2 * n) })),
      async compact() {
        const { revision } = await leaderOf(cluster);
        const request = COMPACTION_REQUEST.encode({ revision, physical: true });
        await call(url, '/etcdserverpb.KV/Compact', request);
      },
      defragment: () => call(url, '/etcdserverpb.Maintenance/Defragment'),
    };
    await printUnderLoad(clerk, steps, { readMax: '≤ 20' });
    const left = await range(url, { ...under('key'), limit: 1 });
    expectCount('keys', { got: left.count, wanted: pairs * GROUP_KEYS });
    printColumns('after', 'before');
    print('state on disk, MB', stateMb(cluster.directory), { baseline, goal: '≤ 0.55 ×' });
  },
});

/** @param {string} directory */
function stateMb(directory) {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const files = names.filter((name) => name.endsWith('.lmdb'));
  return sum(files.map((name) => 512 * statSync(join(directory, name)).blocks)) / 1e6;
}
