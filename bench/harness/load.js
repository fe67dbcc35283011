/**
 * Loads a cluster. Each load gets a new process, so that no system or round profits from a client
 * that V8 has optimized.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { memberOf } from './clusters.js';
import { leaderOf } from './etcd-api.js';
import { keyOf, VALUE } from './loops.js';
import { countCpu } from './machine.js';
import { PUT_REQUEST, RANGE_REQUEST } from './messages.js';
import { sized } from './options.js';

/**
 * @import { Cluster } from './clusters.js'
 * @import { Load as ClerkLoad } from './clerk-generator.js'
 * @import { Load as EtcdLoad, Result } from './etcd-generator.js'
 * @typedef {Pick<EtcdLoad, 'path' | 'message'>} Call
 */

const ANSWER_MS_MAX = 300_000;
const key = Buffer.from(keyOf('key', 0));

/** A put of 128 bytes under a key of 16. */
export const PUT = callOf('Put', PUT_REQUEST.encode({ key, value: VALUE }));
/** A linearizable read of that key. */
export const GET = callOf('Range', RANGE_REQUEST.encode({ key }));
/** Varies the last two bytes of that key, which follows two bytes of protobuf. */
export const MANY_KEYS = { at: key.length, count: 10_000 };

/** @param {string} method of etcd's KV service @param {Uint8Array} message @returns {Call} */
export function callOf(method, message) {
  return { path: `/etcdserverpb.KV/${method}`, message: Buffer.from(message).toString('hex') };
}

/**
 * Starts a program that answers each message with one. It must exit when it is disconnected.
 * @template Request, Answer @param {URL} file
 */
export function startGenerator(file) {
  const child = fork(file);
  const exited = once(child, 'exit');
  return {
    /** @param {Request & object} request @returns {Promise<Answer>} */
    async ask(request) {
      child.send(request);
      const answered = once(child, 'message', { signal: AbortSignal.timeout(ANSWER_MS_MAX) });
      const [answer] = await Promise.race([answered, exited.then(() => [])]);
      if (answer === undefined) throw new Error(`${file} has exited`);
      return answer;
    },
    async close() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

/**
 * Loads one member through etcd's API. By default, 1,000 calls are outstanding.
 * @param {string} url @param {Call & Partial<EtcdLoad>} load @returns {Promise<Result>}
 */
export async function etcdLoad(url, load) {
  const generator = startGenerator(new URL('./etcd-generator.js', import.meta.url));
  const shape = sized({
    full: { connections: 50, streams: 20 },
    short: { connections: 10, streams: 10 },
  });
  const port = Number(new URL(url).port);
  const result = await generator.ask({ port, ...shape, warmUpSeconds: 0, seconds: 0, ...load });
  await generator.close();
  return result;
}

/** @param {Cluster} cluster @param {Call & Partial<EtcdLoad>} load */
export function leaderLoad(cluster, load) {
  return checkedLoad(cluster, load, (leader) => leader);
}

/** @param {Cluster} cluster @param {Call & Partial<EtcdLoad>} load */
export function followerLoad(cluster, load) {
  return checkedLoad(cluster, load, (leader) => (leader + 1) % cluster.members.length);
}

/**
 * Loads one member, and checks that each put made a revision.
 * @param {Cluster} cluster @param {Call & Partial<EtcdLoad>} load
 * @param {(leader: number) => number} choose Returns the member's position, given the leader's.
 */
async function checkedLoad(cluster, load, choose) {
  const { store, token } = cluster;
  const before = await leaderOf(cluster);
  const result = await etcdLoad(memberOf(cluster, choose(before.at)).url, { token, ...load });
  cluster.failedCalls += result.refused;
  const after = await leaderOf(cluster);
  if (after.url !== before.url) console.log(`warning: the leader of ${store} changed under load`);
  if (result.refused > 0) console.log(`warning: ${result.refused} calls failed and do not count`);
  const made = after.revision - before.revision;
  if (load.path === PUT.path && made < result.done) {
    throw new Error(`${store}: ${result.done} puts made ${made} revisions`);
  }
  return result;
}

/**
 * Returns the CPU time of all members per call, in microseconds. A busy machine disturbs it less
 * than the rate.
 * @param {Cluster} cluster @param {Call} call @param {number} callsMin
 */
export async function costPerCall(cluster, call, callsMin) {
  const used = countCpu(cluster.members);
  const { done, perSecond } = await leaderLoad(cluster, { ...call, callsMin });
  const { userMs, systemMs, cpuMs } = used();
  const us = 1_000 / done;
  return { userUs: userMs * us, systemUs: systemMs * us, cpuUs: cpuMs * us, perSecond };
}

/**
 * Starts a process with one clerk, which can run several loads.
 * @param {Cluster} cluster @param {import('../../src/client/index.ts').ClerkAuth} [auth]
 */
export function startClerkLoad({ dist, urls, store }, auth) {
  const { ask, close } = startGenerator(new URL('./clerk-generator.js', import.meta.url));
  const options = { endpoints: urls, store, auth };
  /** @param {ClerkLoad} load @returns {Promise<Record<'calls' | 'perSecond' | 'p50', number>>} */
  const run = (load) => ask({ dist, options, load });
  return { run, close };
}

/** @param {Cluster} cluster @param {ClerkLoad} load */
export function clerkLoad(cluster, load) {
  const { run, close } = startClerkLoad(cluster);
  return run(load).finally(close);
}
