/** One round of one system: which loads run on which cluster, in which order and for how long. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  closeCluster,
  connect,
  startCluster,
  startMember,
  versionOf,
} from '../harness/clusters.js';
import { leaderOf, post } from '../harness/etcd-api.js';
import { clerkLoad, followerLoad, GET, leaderLoad, MANY_KEYS, PUT } from '../harness/load.js';
import { median, percentile, repeat, sleep } from '../harness/loops.js';
import { childrenCpuMs, idleCpuPercent, memoryMib } from '../harness/machine.js';
import { settings, sized } from '../harness/options.js';
import { configMapsMs, startApiServer } from './kubernetes.js';

/**
 * @import { Cluster, Store } from '../harness/clusters.js'
 * @typedef {{ store: Store, dist: string, rows: Set<string>, kills: number }} Plan
 * @typedef {Record<string, number | number[]>} Figures
 * @typedef {Plan & { cluster: Cluster, figures: Figures }} Run
 */

const BURST_PUTS = { quorate: 100_000, etcd: 10_000 };
const SINGLE_PUTS = { quorate: 4_000, etcd: 200 };
const ONE_AT_A_TIME = { connections: 1, streams: 1 };
/** The course lab allows this much time for each sequential append. */
const LAB_BOUND_MS = 100 / 3;

/** @param {Plan} plan @returns {Promise<Figures>} */
export async function measureRound(plan) {
  const { store, dist, rows, kills } = plan;
  /** @type {Figures} */
  const figures = {};
  const [startsMs, totals] = [/** @type {number[]} */ ([]), { elections: 0, failedCalls: 0 }];
  for (const steps of stepsByCluster(plan)) {
    const startMs = performance.now();
    const cluster = await startCluster({ store, dist });
    startsMs.push(performance.now() - startMs);
    const run = { ...plan, cluster, figures };
    const { term } = await leaderOf(cluster);
    for (const step of steps) await step(run);
    totals.elections += (await leaderOf(cluster)).term - term;
    totals.failedCalls += cluster.failedCalls;
    if (rows.has('failover') && kills > 0 && startsMs.length === 1) await measureFailover(run);
    await closeCluster(cluster);
  }
  return { ...figures, ...totals, start: median(startsMs) / 1_000 };
}

/**
 * Each list of steps gets a new cluster, because one cold load would warm up the next. etcd
 * compiles no code at run time, so it needs fewer clusters. The first one serves the failover too.
 * @param {Plan} plan
 */
function stepsByCluster({ store, rows }) {
  /** @param {(run: Run) => Promise<void>} step @param {string[]} wanted */
  const ifAny = (step, wanted) => (wanted.some((row) => rows.has(row)) ? [step] : []);
  const cold = ifAny(measureCold, ['low-rate', 'idle', 'memory']);
  const warm = ifAny(measureWarm, [
    'low-rate',
    'idle',
    'memory',
    'puts',
    'gets',
    'appends',
    'steady',
  ]);
  const aged = ifAny(measureAged, ['low-rate', 'follower']);
  const brief = [...ifAny(measureFirstAppends, ['appends']), ...ifAny(measureCommand, ['command'])];
  const kubernetes = ifAny(measureKubernetes, ['kubernetes']);
  const lists =
    settings.short || store === 'etcd'
      ? [[...cold, ...brief, ...warm, ...aged], kubernetes]
      : [brief, [...cold, ...warm], aged, kubernetes];
  const needed = lists.filter((steps) => steps.length > 0);
  return needed.length > 0 ? needed : [[]];
}

/** A member that has served single puts for minutes has optimized their path. @param {Run} run */
async function measureAged(run) {
  const { store, rows, cluster, figures } = run;
  const callsMin = sized({ full: SINGLE_PUTS[store], short: 1 });
  /** @param {typeof leaderLoad} load */
  const agedMs = async (load) => {
    await load(cluster, { ...PUT, ...ONE_AT_A_TIME, callsMin });
    return lowRateMs(run, load);
  };
  if (rows.has('low-rate')) figures['aged.lowRate'] = await agedMs(leaderLoad);
  if (!rows.has('follower')) return;
  figures['follower.lowRate'] = await agedMs(followerLoad);
  await burst(run, followerLoad);
  const times = { warmUpSeconds: scaled(0.2), seconds: scaled(1.5) };
  const { perSecond } = await followerLoad(cluster, { ...PUT, ...times, keys: MANY_KEYS });
  figures['follower.puts'] = perSecond;
}

/** @param {Run} run */
async function measureCommand({ store, dist, cluster, figures }) {
  if (store === 'etcd' && versionOf('etcdctl') === null) return;
  const put = ['put', 'command', 'value', '--endpoints', cluster.urls.join(',')];
  const [program, args] =
    store === 'etcd' ? ['etcdctl', put] : [process.execPath, [join(dist, 'cli/main.js'), ...put]];
  // Inherited variables could name a proxy or another cluster.
  const options = { env: { PATH: process.env['PATH'] }, timeout: 60_000 };
  const calls = sized({ full: 5, short: 1 });
  const beforeMs = childrenCpuMs();
  await repeat({ calls }, () => promisify(execFile)(program, args, options));
  figures['command'] = (childrenCpuMs() - beforeMs) / calls;
}

/** @param {Run} run */
async function measureCold(run) {
  const { rows, cluster, figures } = run;
  if (rows.has('idle') || rows.has('memory')) await settle();
  if (rows.has('idle')) figures['cold.idle'] = await idleCpuPercent(cluster.members, scaled(1));
  recordMemory(run, 'cold');
  if (rows.has('low-rate')) figures['cold.lowRate'] = await lowRateMs(run);
}

/** @param {Run} run */
async function measureWarm(run) {
  const { store, rows, cluster, figures } = run;
  await burst(run);
  recordMemory(run, 'warm');
  if (rows.has('puts')) await measurePuts(run);
  // The appends below would optimize the path of a single write.
  if (rows.has('low-rate')) {
    await settle();
    figures['warm.lowRate'] = await lowRateMs(run);
  }
  if (rows.has('gets')) {
    // Each connection of the burst has put this key first.
    const times = { warmUpSeconds: scaled(store === 'etcd' ? 0.2 : 1), seconds: scaled(1.5) };
    const { perSecond, cpuUs } = await leaderLoad(cluster, { ...GET, ...times });
    Object.assign(figures, { 'warm.gets': perSecond, getsLoadUs: cpuUs });
  }
  if (rows.has('appends') && !settings.short) {
    const warmUp = store === 'etcd' ? undefined : { outstanding: 20, seconds: 0.5 };
    figures['warm.appends'] = await appendsMs(run, warmUp);
  }
  if (rows.has('idle') || rows.has('memory')) await settle();
  if (rows.has('idle')) figures['warm.idle'] = await idleCpuPercent(cluster.members, scaled(1));
  recordMemory(run, 'end');
}

/** @param {Run} run */
async function measurePuts({ store, rows, cluster, figures }) {
  const put = { ...PUT, warmUpSeconds: scaled(0.2) };
  const spread = await leaderLoad(cluster, { ...put, seconds: scaled(3), keys: MANY_KEYS });
  const { perSecond, cpuUs } = await leaderLoad(cluster, { ...put, seconds: scaled(1) });
  Object.assign(figures, { 'warm.puts': perSecond, putsLoadUs: cpuUs });
  // On etcd, a clerk sends one write at a time. etcd's own protocol is the fair comparison.
  figures['warm.clerk'] = figures['warm.spreadPuts'] = spread.perSecond;
  if (!rows.has('clerk') || store === 'etcd') return;
  const outstanding = sized({ full: 1_000, short: 100 });
  const clerk = await clerkLoad(cluster, {
    call: 'put',
    warmUp: { outstanding, seconds: scaled(1) },
    measured: { outstanding, seconds: scaled(1.5) },
  });
  Object.assign(figures, {
    'warm.clerk': clerk.perSecond,
    clerkShare: clerk.perSecond / perSecond,
  });
}

/** @param {Run} run */
async function measureFirstAppends(run) {
  const ms = await appendsMs(run);
  Object.assign(run.figures, { 'cold.appends': ms, labShare: (100 * ms) / LAB_BOUND_MS });
}

/** Records the longest put around each kill. The last victim stays dead. @param {Run} run */
async function measureFailover({ cluster, kills, figures }) {
  const clerk = await connect(cluster);
  // The first answer after a kill may still be the old leader's, so one put is not enough.
  const longestPutMs = async () =>
    (await repeat({ calls: 10 }, () => clerk.put('failover', 'value'))).max;
  const pausesMs = [];
  for (;;) {
    await longestPutMs();
    const { member, url } = await leaderOf(cluster);
    const [during] = await Promise.all([longestPutMs(), member.kill()]);
    pausesMs.push(Math.max(during, await longestPutMs()));
    if (pausesMs.length === kills) break;
    // For a second, a clerk avoids a member that has failed, even if that one leads again.
    await Promise.all([startMember(member), sleep(1_000)]);
    // A linearizable read returns only when the member has caught up.
    await post(url, 'kv/range', { key: btoa('failover') });
  }
  Object.assign(figures, {
    pausesMs,
    pauseP50: median(pausesMs),
    pauseP99: percentile(pausesMs, 99),
  });
}

/** @param {Run} run */
async function measureKubernetes(run) {
  const { server, call } = await startApiServer(run.cluster);
  for (const state of ['cold', 'warm']) {
    if (state === 'warm') await burst(run);
    await settle();
    record(run, state, await configMapsMs(call, Math.ceil(scaled(100))));
  }
  await server.kill();
}

/** @param {Run} run @param {string} state */
function recordMemory(run, state) {
  if (!run.rows.has('memory')) return;
  const all = run.cluster.members.map(memoryMib);
  record(
    run,
    state,
    all.reduce((a, b) => (a.rss > b.rss ? a : b)),
  );
}

/** @param {Run} run @param {string} state @param {Record<string, number>} values */
function record({ figures }, state, values) {
  for (const [name, value] of Object.entries(values)) figures[`${state}.${name}`] = value;
}

/** Shortens a duration or a count for a smoke run. @param {number} full */
function scaled(full) {
  return sized({ full, short: 0.03 * full });
}

/** Gives the members time to finish compiling and flushing. */
function settle() {
  return sleep(scaled(1_000));
}

/** V8 optimizes by calls, not by time, so the burst is a count. @param {Run} run */
function burst({ cluster, store }, load = leaderLoad) {
  const callsMin = sized({ full: BURST_PUTS[store], short: 1 });
  return load(cluster, { ...PUT, callsMin, keys: MANY_KEYS });
}

/** @param {Run} run */
async function lowRateMs({ cluster }, load = leaderLoad) {
  const shape = { ...ONE_AT_A_TIME, everyMs: 50 };
  const times = { warmUpSeconds: scaled(0.2), seconds: scaled(2) };
  return median((await load(cluster, { ...PUT, ...shape, ...times })).latenciesMs);
}

/** @param {Run} run @param {import('../harness/loops.js').Loop} [warmUp] */
async function appendsMs({ store, cluster }, warmUp) {
  // etcd gets fewer, because they are slow and it compiles no code at run time.
  const calls = store === 'etcd' ? 50 : warmUp === undefined ? 1_000 : 200;
  const measured = { calls: Math.ceil(scaled(calls)) };
  return (await clerkLoad(cluster, { call: 'append', warmUp, measured })).p50;
}
