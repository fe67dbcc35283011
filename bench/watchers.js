import { connect as connectHttp2 } from 'node:http2';
import { connect, memberOf, startCluster } from './harness/clusters.js';
import { framed, openCall, under } from './harness/etcd-api.js';
import { expectCount, print } from './harness/figures.js';
import { keyOf, median, percentile, scatter, sleep, steadily, until } from './harness/loops.js';
import { memoryMib } from './harness/machine.js';
import { WATCH_REQUEST, WATCH_RESPONSE } from './harness/messages.js';
import { count, define, sized } from './harness/options.js';

/**
 * @typedef {object} Scene
 * @property {import('./harness/clusters.js').Cluster} cluster
 * @property {string[]} prefixes One for each watcher that reads.
 * @property {number} puts
 * @property {() => Promise<unknown>} load Makes those puts. Each value holds its put's time.
 */

const WATCHERS_PER_STREAM = 100;

export const benchmark = define({
  title: '10,000 watchers, of which 100 do not read',
  method: `
One member gets 1,000 puts of 256 bytes a second. A watcher that does not read watches all keys,
on its own connection. The others watch one prefix each, a hundred on a connection. Then watchers
of two clerks replace them. An event's delay counts from the call of its put.`,
  options: {
    stalled: count('watchers that do not read; 99 others come with each', { full: 100, short: 2 }),
    puts: count('puts', { full: 8_000, short: 200 }),
  },
  async run({ stalled, puts }) {
    const cluster = await startCluster({ size: 1 });
    const clerk = await connect(cluster);
    const prefixes = Array.from({ length: 99 * stalled }, (_, n) => keyOf('watched', n));
    const load = () =>
      steadily({ calls: puts, everyMs: 1 }, (n) => {
        const value = Buffer.alloc(256);
        value.writeDoubleLE(performance.now());
        return clerk.put(`${prefixes[scatter(n, prefixes.length)]}/key`, value);
      });
    await measureStreams({ cluster, prefixes, puts, load }, stalled);
    await measureClerks({ cluster, prefixes, puts, load });
  },
});

/** @param {Scene} scene @param {number} stalledCount */
async function measureStreams({ cluster, prefixes, puts, load }, stalledCount) {
  const { member, url } = memberOf(cluster, 0);
  // The baseline is a warm member with the same load and one watcher.
  const first = await watch(url, ['watched'], []);
  await load();
  first.session?.destroy();
  const before = memoryMib(member);
  /** @type {[number[], number[]]} */
  const [delaysMs, lateMs] = [[], []];
  const streams = [];
  for (let at = 0; at < prefixes.length; at += WATCHERS_PER_STREAM) {
    streams.push(await watch(url, prefixes.slice(at, at + WATCHERS_PER_STREAM), delaysMs));
  }
  for (let n = 0; n < stalledCount; n++)
    streams.push((await watch(url, ['watched'], lateMs)).pause());
  await load();
  await expectEvents(delaysMs, puts);
  const grownMib = memoryMib(member).anonymous - before.anonymous;
  streams.at(-1)?.resume();
  await expectEvents(lateMs, puts);
  for (const stream of streams) stream.session?.destroy();
  printDelays(`${prefixes.length} watchers beside ${stalledCount} that do not read`, delaysMs);
  print('more anonymous memory, MiB', grownMib, { goal: '≤ 48' });
}

/** @param {Scene} scene */
async function measureClerks({ cluster, prefixes, puts, load }) {
  // One clerk keeps at most 8,192 polls at its member.
  const [even, odd] = [await connect(cluster), await connect(cluster)];
  const watches = await Promise.all(
    prefixes.map((name, n) => (n % 2 ? odd : even).watch({ prefix: `${name}/` }, { as: 'bytes' })),
  );
  /** @type {number[]} */
  const delaysMs = [];
  const readers = watches.map(async (batches) => {
    for await (const { events } of batches) {
      for (const event of events) if (event.type === 'put') delaysMs.push(ageMs(event.entry.value));
    }
  });
  const loaded = sleep(sized({ full: 1_000, short: 100 })).then(load);
  await Promise.race([Promise.all(readers), loaded.then(() => expectEvents(delaysMs, puts))]);
  printDelays(`${prefixes.length} watchers of clerks`, delaysMs);
}

/**
 * Opens a connection with one stream. Resolves when all its watchers exist.
 * @param {string} url @param {string[]} prefixes @param {number[]} delaysMs gets each event's delay
 * @returns {Promise<import('node:http2').ClientHttp2Stream>}
 */
function watch(url, prefixes, delaysMs) {
  return new Promise((resolve, reject) => {
    const stream = openCall(connectHttp2(url), '/etcdserverpb.Watch/Watch').on('error', reject);
    let rest = Buffer.alloc(0);
    let created = 0;
    stream.on('data', (/** @type {Buffer} */ chunk) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const end = 5 + rest.readUInt32BE(1);
        const response = WATCH_RESPONSE.decode(rest.subarray(5, end));
        rest = rest.subarray(end);
        if (response.canceled) reject(new Error(response.cancel_reason));
        if (response.created && ++created === prefixes.length) resolve(stream);
        for (const { kv } of response.events) if (kv !== null) delaysMs.push(ageMs(kv.value));
      }
    });
    const requests = prefixes.map((name) => WATCH_REQUEST.encode({ create_request: under(name) }));
    stream.write(Buffer.concat(requests.map(framed)));
  });
}

/** @param {Uint8Array} value */
function ageMs(value) {
  return performance.now() - Buffer.from(value).readDoubleLE();
}

/** @param {number[]} delaysMs @param {number} wanted */
async function expectEvents(delaysMs, wanted) {
  await until(`${wanted} events`, async () => delaysMs.length >= wanted, 30);
  expectCount('events', { got: delaysMs.length, wanted });
}

/** @param {string} title @param {number[]} delaysMs */
function printDelays(title, delaysMs) {
  console.log(title);
  print('delay of an event, p50, ms', median(delaysMs));
  print('delay of an event, p99, ms', percentile(delaysMs, 99), { goal: '≤ 50' });
}
