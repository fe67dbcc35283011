/** A process that loads a cluster through one Clerk. It answers each Load with rate and latency. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { keyOf, repeat, scatter, VALUE } from './loops.js';

/**
 * @import { Clerk, ClerkOptions } from '../../src/client/index.ts'
 * @typedef {object} Load
 * @property {'append' | 'put'} call
 * @property {{ prefix: string, count: number }} [keys] Puts jump among these keys. By default,
 *   they go through 10,000 keys in order.
 * @property {import('./loops.js').Loop | undefined} [warmUp]
 * @property {import('./loops.js').Loop} measured
 */

const KEYS = Array.from({ length: 10_000 }, (_, n) => keyOf('key', n));

/** @type {Clerk | null} */
let connected = null;
process.on('disconnect', () => process.exit());
process.on('message', async (/** @type {Parameters<typeof run>[0]} */ request) => {
  process.send?.(await run(request));
});

/** @param {{ dist: string, options: ClerkOptions, load: Load }} request */
async function run({ dist, options, load }) {
  /** @type {typeof import('../../src/client/index.ts')} */
  const client = await import(pathToFileURL(join(dist, 'client/index.js')).href);
  connected ??= await client.Clerk.connect({ ...options, requestTimeoutMs: 60_000 });
  const call = callOf(connected, load);
  const warmUpCalls = load.warmUp === undefined ? 0 : (await repeat(load.warmUp, call)).calls;
  const { calls, perSecond, p50 } = await repeat(load.measured, call);
  return { calls: warmUpCalls + calls, perSecond, p50 };
}

/** @param {Clerk} clerk @param {Load} load @returns {Parameters<typeof repeat>[1]} */
function callOf(clerk, { call, keys }) {
  if (call === 'append') {
    return (n, worker) => clerk.append(`appended-${process.pid}-${worker}`, `x ${n} y`);
  }
  if (keys === undefined) return (n) => clerk.put(KEYS[n % KEYS.length] ?? '', VALUE);
  // Each load starts elsewhere, so that it finds no keys in the caches from the last one.
  let next = Math.floor(Math.random() * keys.count);
  return () => clerk.put(keyOf(keys.prefix, scatter(next++, keys.count)), VALUE);
}
