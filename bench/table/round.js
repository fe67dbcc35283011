/** One round of one system: which loads run on which cluster, in which order and for how long. */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { newDirectory } from '../clean-up.js';
import { leaderOf, revisionOf, startEtcd, startQuorate } from '../clusters.js';
import { clerkLoad, median, p99, rawLoad } from '../measure.js';
import { CALLS, LOADS } from '../wire.js';
import { failoverPausesMs } from './failover.js';
import { configMapsMs, withApiServer } from './kubernetes.js';
import { cpuPercent, memoryMib } from './machine.js';

/**
 * @typedef {object} Plan
 * @property {'quorate' | 'etcd'} store
 * @property {string} dist
 * @property {Set<string>} rows
 * @property {number} kills
 * @property {boolean} short
 *
 * @typedef {Record<string, number | number[]>} Figures By the names that rows.js uses.
 * @typedef {import('../clusters.js').Cluster} Cluster
 * @typedef {Plan & { cluster: Cluster, directory: string, scale: number, figures: Figures }} Run
 */

const [PUT, GET] = CALLS;
/** Varies the last two bytes of the key, which follows two bytes of protobuf. */
const MANY_KEYS = { at: 16, count: 10_000 };
const BURST_PUTS = { quorate: 100_000, etcd: 10_000 };
/** A smoke run multiplies all durations and counts by this. */
const SHORT_SCALE = 0.03;

/** @param {Plan} plan @returns {Promise<Figures>} */
export async function measureRound(plan) {
  const { store, dist, rows, kills, short } = plan;
  const hasLoads = [...rows].some((row) => row !== 'kubernetes' && row !== 'failover');
  const [cold, warm] = hasLoads ? [[measureCold], [measureWarm]] : [[], []];
  const appends = rows.has('appends') ? [measureFirstAppends] : [];
  const failover = rows.has('failover') && kills > 0 ? [measureFailover] : [];
  const kubernetes = rows.has('kubernetes') ? [measureKubernetes] : [];
  // Each list of steps gets a new cluster, because one cold load would warm up the next.
  // etcd compiles no code at run time, so it needs fewer clusters.
  const lists =
    short || store === 'etcd'
      ? [[...cold, ...appends, ...warm, ...failover], kubernetes]
      : [[...cold, ...warm], [...appends, ...failover], kubernetes];
  const figures = {};
  for (const steps of lists.filter((list) => list.length > 0)) {
    const directory = newDirectory();
    const cluster = await (store === 'etcd' ? startEtcd : startQuorate)(directory, dist);
    const run = { ...plan, cluster, directory, figures, scale: short ? SHORT_SCALE : 1 };
    try {
      for (const step of steps) await step(run);
    } finally {
      await Promise.all(cluster.urls.map((_, at) => cluster.kill(at)));
      rmSync(directory, { recursive: true, force: true });
    }
  }
  return figures;
}

/** @param {Run} run */
async function measureCold(run) {
  const { rows, cluster, figures } = run;
  if (rows.has('idle') || rows.has('memory')) await settle(run);
  if (rows.has('idle')) figures['cold.idle'] = await cpuPercent(cluster.pids, 2 * run.scale);
  if (rows.has('memory')) record(run, 'cold', memoryMib(cluster.pids));
  if (rows.has('low-rate')) figures['cold.lowRate'] = await lowRateMs(run);
}

/** @param {Run} run */
async function measureWarm(run) {
  const { rows, cluster, figures } = run;
  await burst(run);
  if (rows.has('memory')) record(run, 'warm', memoryMib(cluster.pids));
  if (rows.has('puts')) {
    figures['warm.spreadPuts'] = (await load(run, PUT, { seconds: 1, keys: MANY_KEYS })).perSecond;
    const { perSecond, cpuUs } = await load(run, PUT, { seconds: 2 });
    Object.assign(figures, { 'warm.puts': perSecond, putsLoadUs: cpuUs });
  }
  if (rows.has('clerk')) figures['warm.clerk'] = await clerkPutsPerSecond(run);
  if (rows.has('gets')) {
    // Each connection of the burst has put this key first.
    const warmUpSeconds = run.store === 'etcd' ? 0.2 : 1;
    const { perSecond, cpuUs } = await load(run, GET, { warmUpSeconds, seconds: 1.5 });
    Object.assign(figures, { 'warm.gets': perSecond, getsLoadUs: cpuUs });
  }
  if (rows.has('appends') && !run.short) {
    const warmUp = run.store === 'etcd' ? undefined : { outstanding: 20, seconds: run.scale / 2 };
    figures['warm.appends'] = await appendsMs(run, warmUp);
  }
  if (rows.has('low-rate')) figures['warm.lowRate'] = await lowRateMs(run);
  else if (rows.has('idle') || rows.has('memory')) await settle(run);
  if (rows.has('idle')) figures['warm.idle'] = await cpuPercent(cluster.pids, 2 * run.scale);
  if (rows.has('memory')) record(run, 'end', memoryMib(cluster.pids));
}

/** @param {Run} run */
async function measureFirstAppends(run) {
  run.figures['cold.appends'] = await appendsMs(run);
}

/** @param {Run} run */
async function measureFailover(run) {
  const pausesMs = await failoverPausesMs(run);
  Object.assign(run.figures, { pausesMs, pauseP50: median(pausesMs), pauseP99: p99(pausesMs) });
}

/** @param {Run} run */
function measureKubernetes(run) {
  const count = Math.ceil(100 * run.scale);
  return withApiServer(run, async (call) => {
    await settle(run);
    record(run, 'cold', await configMapsMs(call, count));
    await burst(run);
    await settle(run);
    record(run, 'warm', await configMapsMs(call, count));
  });
}

/** @param {Run} run @param {string} state @param {Record<string, number>} values */
function record({ figures }, state, values) {
  for (const [name, value] of Object.entries(values)) figures[`${state}.${name}`] = value;
}

/** Gives the members time to finish compiling and flushing. @param {Run} run */
function settle({ scale }) {
  return sleep(1_000 * scale);
}

/** V8 optimizes by calls, not by time, so the burst is a count. @param {Run} run */
function burst(run) {
  const callsMin = run.short ? 1 : BURST_PUTS[run.store];
  return load(run, PUT, { warmUpSeconds: 0, seconds: 0, callsMin, keys: MANY_KEYS });
}

/** @param {Run} run */
async function lowRateMs(run) {
  const shape = { connections: 1, streams: 1, everyMs: 50, seconds: 2 };
  return median((await load(run, PUT, shape)).latenciesMs);
}

/**
 * Loads the leader through etcd's protocol, and checks that each put made a revision.
 * @param {Run} run @param {typeof PUT} call @param {Partial<import('../raw-load.js').Load>} shape
 */
async function load(run, call, { warmUpSeconds = 0.2, seconds, ...shape }) {
  const { cluster, store, scale, short } = run;
  const leader = await leaderOf(cluster);
  const before = await revisionOf(leader);
  const result = await rawLoad({
    ...LOADS.at(short ? 1 : -1),
    ...shape,
    port: Number(new URL(leader).port),
    path: call.path,
    message: call.body.subarray(5).toString('hex'),
    warmUpSeconds: warmUpSeconds * scale,
    seconds: seconds * scale,
  });
  const leaderAfter = await leaderOf(cluster);
  if (leaderAfter !== leader) console.log(`warning: the leader of ${store} changed under load`);
  const made = (await revisionOf(leaderAfter)) - before;
  if (call === PUT && made < result.done) {
    throw new Error(`${store}: ${result.done} puts made ${made} revisions`);
  }
  return result;
}

/** @param {Run} run */
async function clerkPutsPerSecond({ store, dist, cluster, scale, short, figures }) {
  // On etcd, a clerk sends one write at a time. etcd's own protocol is the fair comparison.
  if (store === 'etcd') return figures['warm.spreadPuts'];
  const outstanding = short ? 100 : 1_000;
  const [warmUp, measured] = [1, 1.5].map((s) => ({ outstanding, seconds: s * scale }));
  const options = { endpoints: cluster.urls };
  return (await clerkLoad({ dist, options, call: 'put', warmUp, measured })).perSecond;
}

/** @param {Run} run @param {import('../clerk-load.js').Phase} [warmUp] */
async function appendsMs({ store, dist, cluster, scale }, warmUp) {
  // etcd gets fewer, because they are slow and it compiles no code at run time.
  const calls = store === 'etcd' ? 50 : warmUp === undefined ? 1_000 : 200;
  const measured = { outstanding: 1, calls: Math.ceil(calls * scale) };
  const options = { endpoints: cluster.urls, store };
  return (await clerkLoad({ dist, options, call: 'append', warmUp, measured })).medianMs;
}
