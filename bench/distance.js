import { measureBadDisks } from './distance/bad-disks.js';
import { compare, measureDisks, measureSites } from './distance/beside-etcd.js';
import { LARGE, PATHS } from './distance/paths.js';
import { OTHER_WRITES_PER_SECOND, watchLagMs } from './distance/watch-lag.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { count, define, sized, someOf, text } from './harness/options.js';

const PARTS = ['zones', 'regions', 'disks', 'stalls', 'narrow', 'long'];
const LONG = { roundTripMs: 150, bytesPerSecond: 20e6 };

export const benchmark = define({
  title: 'distant members, slow links and slow disks',
  method: `
Relays delay and throttle the connections. They lose nothing and have no slow start, so real links
are worse. A slow disk waits before each sync, and has no other limit; it needs Linux and cc.
All members have default settings, and the clients of the first four parts stand beside them.
  zones    2 ms between three members, and syncs of 3 ms, beside etcd
  regions  the same with 70 ms
  disks    syncs of 40 ms, and one sync of 750 ms at the leader, beside etcd
  stalls   the leader's disk stays slow, hangs or stalls once; then all disks stay slow
  narrow   each path of many bytes at 30 ms and --rate: the bytes sent for a useful one
  long     the same paths at 150 ms and 20 MB/s, and the lag of a watch`,
  options: {
    parts: someOf(PARTS),
    path: text('only the paths whose names hold this text'),
    rate: count('rate of the narrow link, KB/s', { full: 1_000, short: 10_000 }),
    seconds: count('time that the values of a path need on the link', { full: 8, short: 1 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ parts, path, rate, seconds, rounds }) {
    const chosen = parts ?? PARTS;
    /** @type {Record<string, () => Promise<void>>} */
    const runs = {
      zones: () => compare(rounds, (cluster) => measureSites(cluster, 2)),
      regions: () => compare(rounds, (cluster) => measureSites(cluster, 70)),
      disks: () => compare(rounds, measureDisks),
      stalls: () => measureBadDisks(rounds),
      narrow: () => movePaths({ roundTripMs: 30, bytesPerSecond: 1_000 * rate }),
      async long() {
        await movePaths(LONG);
        const figures = await alternate({ rounds, sides: [LONG] }, async ({ roundTripMs }) => ({
          lagMs: await watchLagMs(roundTripMs, seconds),
        }));
        const label = `lag of a watch, ${OTHER_WRITES_PER_SECOND} other writes/s, ms`;
        print(label, figures(LONG, 'lagMs'), { goal: '≤ 1000' });
      },
    };
    for (const part of chosen) {
      console.log(part);
      await runs[part]?.();
    }

    /** @param {import('./distance/paths.js').Distance} distance */
    async function movePaths(distance) {
      const fitting = Math.ceil((seconds * distance.bytesPerSecond) / LARGE.length);
      const values = sized({ full: fitting, short: 12 });
      const usefulBytes = values * LARGE.length;
      const sides = Object.entries(PATHS).filter(([name]) => name.includes(path));
      const figures = await alternate({ rounds, sides }, async ([, move]) => {
        const { ms, bytes } = await move(distance, values);
        return { copies: bytes / usefulBytes, rate: usefulBytes / ms / 1_000 };
      });
      printColumns(`${usefulBytes / 1e6} MB`, '');
      for (const side of sides) {
        print(`${side[0]}, MB/s`, figures(side, 'rate'));
        print(`${side[0]}, bytes per useful byte`, figures(side, 'copies'), { goal: '≤ 1.3' });
      }
    }
  },
});
