/** One round of one system: which loads run on which cluster, in which order and for how long. */
import { closeCluster, connect, startCluster, startMember } from '../harness/clusters.js';
import { leaderOf, post } from '../harness/etcd-api.js';
import { clerkLoad, GET, leaderLoad, MANY_KEYS, PUT } from '../harness/load.js';
import { median, percentile, repeat, sleep } from '../harness/loops.js';
import { cpuPercent, memoryMib } from '../harness/machine.js';
import { settings, sized } from '../harness/options.js';
import { configMapsMs, startApiServer } from './kubernetes.js';

/**
 * @import { Cluster, Store } from '../harness/clusters.js'
 * @typedef {{ store: Store, rows: Set<string>, kills: number }} Plan
 * @typedef {Record<string, number | number[]>} Figures
 * @typedef {Plan & { cluster: Cluster, figures: Figures }} Run
 */

const BURST_PUTS = { quorate: 100_000, etcd: 10_000 };
/** The course lab allows this much time for each sequential append. */
const LAB_BOUND_MS = 100 / 3;

/** @param {Plan} plan */
export async function measureRound(plan) {
  const { store, rows, kills } = plan;
  const hasLoads = [...rows].some((row) => row !== 'kubernetes' && row !== 'failover');
  const [cold, warm] = hasLoads ? [[measureCold], [measureWarm]] : [[], []];
  const appends = rows.has('appends') ? [measureFirstAppends] : [];
  const failover = rows.has('failover') && kills > 0 ? [measureFailover] : [];
  const kubernetes = rows.has('kubernetes') ? [measureKubernetes] : [];
  // Each list of steps gets a new cluster, because one cold load would warm up the next.
  // etcd compiles no code at run time, so it needs fewer clusters.
  const lists =
    settings.short || store === 'etcd'
      ? [[...cold, ...appends, ...warm, ...failover], kubernetes]
      : [[...cold, ...warm], [...appends, ...failover], kubernetes];
  /** @type {Figures} */
  const figures = {};
  for (const steps of lists.filter((list) => list.length > 0)) {
    const cluster = await startCluster({ store });
    for (const step of steps) await step({ ...plan, cluster, figures });
    await closeCluster(cluster);
  }
  return figures;
}

/** @param {Run} run */
async function measureCold(run) {
  const { rows, cluster, figures } = run;
  if (rows.has('idle') || rows.has('memory')) await settle();
  if (rows.has('idle')) figures['cold.idle'] = await cpuPercent(cluster.members, scaled(2));
  recordMemory(run, 'cold');
  if (rows.has('low-rate')) figures['cold.lowRate'] = await lowRateMs(run);
}

/** @param {Run} run */
async function measureWarm(run) {
  const { store, rows, cluster, figures } = run;
  await burst(run);
  recordMemory(run, 'warm');
  if (rows.has('puts')) await measurePuts(run);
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
  if (rows.has('low-rate')) figures['warm.lowRate'] = await lowRateMs(run);
  else if (rows.has('idle') || rows.has('memory')) await settle();
  if (rows.has('idle')) figures['warm.idle'] = await cpuPercent(cluster.members, scaled(2));
  recordMemory(run, 'end');
}

/** @param {Run} run */
async function measurePuts({ store, rows, cluster, figures }) {
  const put = { ...PUT, warmUpSeconds: scaled(0.2) };
  const spread = await leaderLoad(cluster, { ...put, seconds: scaled(1), keys: MANY_KEYS });
  const { perSecond, cpuUs } = await leaderLoad(cluster, { ...put, seconds: scaled(2) });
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
    await startMember(member);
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
function burst({ cluster, store }) {
  const callsMin = sized({ full: BURST_PUTS[store], short: 1 });
  return leaderLoad(cluster, { ...PUT, callsMin, keys: MANY_KEYS });
}

/** @param {Run} run */
async function lowRateMs({ cluster }) {
  const shape = { connections: 1, streams: 1, everyMs: 50 };
  const times = { warmUpSeconds: scaled(0.2), seconds: scaled(2) };
  return median((await leaderLoad(cluster, { ...PUT, ...shape, ...times })).latenciesMs);
}

/** @param {Run} run @param {import('../harness/loops.js').Loop} [warmUp] */
async function appendsMs({ store, cluster }, warmUp) {
  // etcd gets fewer, because they are slow and it compiles no code at run time.
  const calls = store === 'etcd' ? 50 : warmUp === undefined ? 1_000 : 200;
  const measured = { calls: Math.ceil(scaled(calls)) };
  return (await clerkLoad(cluster, { call: 'append', warmUp, measured })).p50;
}
