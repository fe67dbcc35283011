import { closeCluster, connect, memberOf, startCluster } from './harness/clusters.js';
import { leaderOf } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { keyOf, repeat, until } from './harness/loops.js';
import { count, define } from './harness/options.js';
import { startThrottle } from './harness/throttle.js';
import { hasRevision, transferMs } from './harness/transfer.js';

/** The benchmark gives up at this multiple of the time that the values alone would take. */
const SLOWDOWN_MAX = 20;

export const benchmark = define({
  title: 'a snapshot over a slow link',
  method: `
One of three members returns after the log was truncated. A proxy limits what the others send to
it, and counts the bytes. The same transfer without a limit shows how many of them were resent.
The proxy adds no delay and loses nothing, but its sockets queue more bytes than most real links.
A transfer fails after ${SLOWDOWN_MAX} times the duration that its values need on the link.`,
  options: {
    rate: count('rate of the link, KB/s', { full: 100, short: 2_000 }),
    keys: count('keys, with values of 1 KB', { full: 5_000, short: 500, min: 500 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ rate, keys, rounds }) {
    const [slow, fast] = [1_000 * rate, Number.POSITIVE_INFINITY];
    const secondsMax = 30 + Math.ceil((SLOWDOWN_MAX * keys) / rate);
    const figures = await alternate({ rounds, sides: [slow, fast] }, (bytesPerSecond) =>
      transfer({ bytesPerSecond, keys, secondsMax }),
    );
    printColumns(`at ${rate} KB/s`, 'without a limit');
    print('transfer, s', figures(slow, 'seconds'), { baseline: figures(fast, 'seconds') });
    print('sent over the link, MB', figures(slow, 'mb'), { baseline: figures(fast, 'mb') });
  },
});

/** @param {{ bytesPerSecond: number, keys: number, secondsMax: number }} plan */
async function transfer({ bytesPerSecond, keys, secondsMax }) {
  const link = await startThrottle();
  const cluster = await startCluster({
    flags: ['--snapshot-count', '10', '--peer-dial', `m3=${link.url}`],
    async prepare(_, founders) {
      link.port = Number(new URL(founders[2]?.peerUrls[0] ?? '').port);
    },
  });
  const { member, url } = memberOf(cluster, 2);
  await member.kill();
  const clerk = await connect(cluster);
  const value = new Uint8Array(1_000).fill(118);
  await repeat({ outstanding: 100, calls: keys }, (n) => clerk.put(keyOf('key', n), value));
  const { revision } = await leaderOf(cluster);

  Object.assign(link, { bytesPerSecond, bytes: 0 });
  await member.start();
  await until('the end of the transfer', () => hasRevision(url, revision), secondsMax);
  const mb = link.bytes / 1e6;
  const seconds = (await transferMs(cluster, 'm3')) / 1_000;
  await closeCluster(cluster);
  return { seconds, mb };
}
