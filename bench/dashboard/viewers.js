/** A process that acts as viewers of the dashboard. Each message replaces all of them. */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { setPriority } from 'node:os';
import { keyOf, repeat, timeMs } from '../harness/loops.js';

/** @typedef {{ lines: number, seconds: number, searchesMs: number[] }} Served By all so far. */

const SEARCH_EVERY_MS = 3_000;
const KEYS_VIEW = { type: 'cluster' };
const VIEWS = [
  { type: 'cluster' },
  KEYS_VIEW,
  { type: 'watch', key: btoa('load/1'), from: null },
  { type: 'leases', key: '', from: '0' },
  { type: 'locks', key: '' },
  { type: 'sessions', key: '', from: '0' },
  { type: 'activity', afterMs: {} },
];

/** @type {Served} */
const served = { lines: 0, seconds: 0, searchesMs: [] };
/** @type {(() => void)[]} */
const leaving = [];

// Real viewers do not take their CPU time from the members.
setPriority(19);
process.on('disconnect', () => process.exit());
process.on('message', async (/** @type {{ url: string, count: number }} */ { url, count }) => {
  for (const leave of leaving.splice(0)) leave();
  await repeat({ outstanding: 10, calls: count }, (n) => watch(url, VIEWS[n % VIEWS.length]));
  process.send?.(served);
});

/** @param {string} url @param {unknown} view */
async function watch(url, view) {
  const stream = (await post(url, 'Follow', view)).on('data', () => served.lines++);
  const openedMs = performance.now();
  const search = async () => {
    timer = setTimeout(search, SEARCH_EVERY_MS);
    const key = btoa(`${keyOf('key', randomInt(1_000))}/`);
    served.searchesMs.push(await timeMs(() => post(url, 'List', { key, from: '' })));
  };
  let timer = view === KEYS_VIEW ? setTimeout(search, randomInt(SEARCH_EVERY_MS)) : undefined;
  leaving.push(() => {
    if (stream.destroyed) throw new Error('a viewer lost its stream');
    served.seconds += (performance.now() - openedMs) / 1_000;
    clearTimeout(timer);
    stream.destroy();
  });
}

/**
 * @param {string} url @param {string} method @param {unknown} body
 * @returns {Promise<import('node:http').IncomingMessage>}
 */
async function post(url, method, body) {
  const options = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const asked = request(`${url}/dashboard/api/${method}`, options).end(JSON.stringify(body));
  const [response] = await once(asked, 'response');
  if (response.statusCode !== 200) throw new Error(`${method}: status ${response.statusCode}`);
  return response.resume();
}
