import { connect as dial } from 'node:http2';
import { connect, memberOf, startCluster } from './harness/clusters.js';
import { call, framed, leaderOf, openCall, post, range, under } from './harness/etcd-api.js';
import { expectCount, print } from './harness/figures.js';
import { keyOf, repeat, scatter, VALUE } from './harness/loops.js';
import { HAS_STATUS, memoryMib } from './harness/machine.js';
import { PUT_REQUEST, TXN_REQUEST, WATCH_REQUEST } from './harness/messages.js';
import { count, define } from './harness/options.js';

/** @import { Cluster } from './harness/clusters.js' */

export const benchmark = define({
  title: 'The largest requests, under raised limits',
  method:
    'Three members get one request at a time, beside a steady writer. A pause is the longest ' +
    "lag of a member's event loop, which is probed every 100 ms.",
  options: {
    mib: count('size of a request, MiB', { full: 100, short: 2 }),
    operations: count('puts in a transaction', { full: 100_000, short: 200 }),
  },
  async run({ mib, operations }) {
    const bytes = mib * 2 ** 20;
    const flags = [`--max-request-bytes=${bytes}`, `--max-txn-ops=${operations}`];
    const cluster = await startCluster({ flags });
    const writer = await connect(cluster);
    await writer.put('steady', VALUE);
    const { term } = await leaderOf(cluster);
    const requests = {
      ...(await ofValues(cluster, bytes)),
      ...(await ofSteps(cluster, bytes, operations)),
    };
    await longestPauseMs(cluster);
    let anonymousMib = 0;
    for (const [name, request] of Object.entries(requests)) {
      const { ms, max } = await repeat({ restMs: 20, during: request() }, async () => {
        await writer.put('steady', VALUE);
        const sizes = HAS_STATUS ? cluster.members.map((each) => memoryMib(each).anonymous) : [];
        anonymousMib = Math.max(anonymousMib, ...sizes);
      });
      print(`${name}, s`, ms / 1_000);
      print('  slowest put beside it, ms', max);
      print('  longest pause of a member, ms', await longestPauseMs(cluster));
    }
    if (HAS_STATUS) print('most anonymous memory of a member, MiB', anonymousMib);
    print('elections', (await leaderOf(cluster)).term - term, { goal: '≤ 0' });
  },
});

/** Requests with one value. @param {Cluster} cluster @param {number} bytes */
async function ofValues(cluster, bytes) {
  const { url, at } = await leaderOf(cluster);
  const follower = memberOf(cluster, (at + 1) % 3).url;
  const clerk = await connect(cluster);
  const key = Buffer.from('value/1');
  const value = Buffer.alloc(bytes - key.length, 118);
  const put = PUT_REQUEST.encode({ key, value, prev_kv: true });
  const json = { key: key.toString('base64'), value: value.toString('base64') };
  const wanted = value.length;
  return {
    'put by a clerk': () => clerk.put(key, value),
    'put with prevKv at a follower': () => call(follower, '/etcdserverpb.KV/Put', put),
    'put as JSON': () => post(url, 'kv/put', json),
    'get by a clerk': async () =>
      expectCount('bytes', { got: (await clerk.get(key, { as: 'bytes' }))?.length ?? 0, wanted }),
    'get over gRPC': async () =>
      expectCount('bytes', { got: (await range(url, { key })).kvs[0]?.value.length ?? 0, wanted }),
    'watch of that value': () => watch(url, 'value', wanted),
  };
}

/** Wide transactions. @param {Cluster} cluster @param {number} bytes @param {number} length */
async function ofSteps(cluster, bytes, length) {
  const { url } = await leaderOf(cluster);
  const clerk = await connect(cluster);
  const keys = Array.from({ length }, (_, n) => keyOf('key', scatter(n, length)));
  const value = Buffer.alloc(Math.max(0, Math.floor(bytes / length) - keyOf('key', 0).length), 118);
  const success = keys.map((key) => ({ request_put: { key: Buffer.from(key), value } }));
  const txn = TXN_REQUEST.encode({ success });
  const json = { success: keys.map((key) => ({ request_put: { key: btoa(key), value: 'dg==' } })) };
  return {
    'transaction of full size': () => call(url, '/etcdserverpb.KV/Txn', txn),
    'watch of that transaction': () => watch(url, 'key', length * value.length),
    'transaction of small puts as JSON': () => post(url, 'kv/txn', json),
    'the same by a clerk': () =>
      clerk.atomically((tx) => {
        for (const key of keys) tx.put(key, 'v');
      }),
  };
}

/**
 * Watches a prefix from the first revision, until this many bytes have come.
 * @param {string} url @param {string} prefix @param {number} bytes
 */
async function watch(url, prefix, bytes) {
  const session = dial(url, { settings: { initialWindowSize: 2 ** 22 } });
  const stream = openCall(session, '/etcdserverpb.Watch/Watch');
  const create_request = { ...under(prefix), start_revision: 1 };
  stream.write(framed(WATCH_REQUEST.encode({ create_request })));
  let got = 0;
  for await (const chunk of stream) {
    got = Math.min(bytes, got + chunk.length);
    if (got === bytes) break;
  }
  session.destroy();
  expectCount('bytes of events', { got, wanted: bytes });
}

/** Since the last call. @param {Cluster} cluster */
async function longestPauseMs({ urls }) {
  const pages = await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  const lags = pages.map((page) => /^nodejs_eventloop_lag_max_seconds (.*)/m.exec(page)?.[1]);
  return 1_000 * Math.max(...lags.map(Number));
}
