import { join } from 'node:path';
import { fetchMembers, findFreePorts, MemberProcess } from './harness/build.js';
import { connect, memberOf, NO_QUOTA, serveCommand, startCluster } from './harness/clusters.js';
import { fill, leaderOf } from './harness/etcd-api.js';
import { print } from './harness/figures.js';
import { repeat, until } from './harness/loops.js';
import { count, define } from './harness/options.js';

export const benchmark = define({
  title: 'an empty member replaces a dead one',
  method: `
A follower of three members is killed. The time runs until its replacement has the state and a
vote. Meanwhile a clerk sends one put after another.`,
  options: { mib: count('size of the values, MiB', { full: 1_024, short: 2 }) },
  async run({ mib }) {
    const cluster = await startCluster({ flags: NO_QUOTA });
    await fill(cluster, { keys: 64 * mib, valueBytes: 16 * 1_024 });
    const clerk = await connect(cluster);
    const at = (await leaderOf(cluster)).url === cluster.urls[2] ? 1 : 2;
    await memberOf(cluster, at).member.kill();
    const endpoints = cluster.urls.toSpliced(at, 1);
    const [client, peer] = (await findFreePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const flags = [
      ...['--name=fresh', `--data-dir=${join(cluster.directory, 'fresh')}`, ...NO_QUOTA],
      ...[`--listen-client-urls=${client}`, `--listen-peer-urls=${peer}`],
      ...[`--join=${endpoints.join(',')}`, `--replace=m${at + 1}`],
    ];
    const logPath = join(cluster.directory, 'fresh.log');
    const spec = { name: 'fresh', command: serveCommand({}), environment: process.env };
    const fresh = new MemberProcess({ ...spec, flags, logPath }, () => {});
    cluster.members.push(fresh);
    const votes = async () => {
      const { members } = await fetchMembers({ endpoints });
      return members.some(({ name, role }) => name === 'fresh' && role === 'voter');
    };
    const during = fresh.start().then(() => until("the new member's vote", votes, 90 + mib));
    const puts = await repeat({ during }, () => clerk.put('watched', 'x'));
    print('time to the vote, s', puts.ms / 1_000, { goal: '≤ 30' });
    print('longest put, ms', puts.max);
  },
});
