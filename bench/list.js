import { connect, startCluster } from './harness/clusters.js';
import { fill, under } from './harness/etcd-api.js';
import { alternate, print, printColumns, printLatencies } from './harness/figures.js';
import { callOf, leaderLoad } from './harness/load.js';
import { repeat, sleep } from './harness/loops.js';
import { memoryMib } from './harness/machine.js';
import { RANGE_REQUEST } from './harness/messages.js';
import { count, define, sized } from './harness/options.js';

const LIST = callOf('Range', RANGE_REQUEST.encode(under('key')));

export const benchmark = define({
  title: 'puts while a client repeatedly lists 48 MB',
  method: `
The leader of three members serves four writers. Rounds with and without lists alternate.`,
  options: {
    keys: count('keys of 16 KiB in the list', { full: 3_000, short: 100 }),
    rounds: count('rounds', { full: 4, short: 1 }),
    seconds: count('seconds of each side in a round', { full: 4, short: 0.2 }),
  },
  async run({ keys, rounds, seconds }) {
    const cluster = await startCluster();
    await fill(cluster, { keys, valueBytes: 16 * 1_024 });
    const clerk = await connect(cluster);
    const list = { ...LIST, connections: 1, streams: 1 };
    const warmUpSeconds = sized({ full: 1, short: 0.1 });
    await leaderLoad(cluster, { ...list, callsMin: sized({ full: 20, short: 1 }) });
    const plan = { rounds, sides: ['alone', 'beside'], warmsUp: true };
    const figures = await alternate(plan, async (side) => {
      const growths = cluster.members.map((member) => {
        const { rss } = memoryMib(member);
        return () => memoryMib(member).rss - rss;
      });
      const puts = sleep(1_000 * warmUpSeconds).then(async () => ({
        ...(await repeat({ outstanding: 4, seconds }, (_, at) => clerk.put(`put ${at}`, 'x'))),
        grownMib: Math.max(...growths.map((growth) => growth())),
      }));
      const lists =
        side === 'alone' ? null : await leaderLoad(cluster, { ...list, warmUpSeconds, seconds });
      return { ...(await puts), lists: lists?.perSecond ?? 0 };
    });
    printColumns('beside the lists', 'alone');
    printLatencies(figures, { side: 'beside', base: 'alone', goal: '≤ 2 ×' });
    print('lists per second', figures('beside', 'lists'));
    const bound = /** @type {const} */ ({ goal: '≤ 95', inEveryRound: true });
    print('more memory of a member, MiB', figures('beside', 'grownMib'), bound);
  },
});
