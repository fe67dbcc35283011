/** The rows of the table, with their goals. round.js measures the figures under these names. */

/** @typedef {[figure: string, label: string, goal?: import('../harness/figures.js').Goal]} Line */

/** @type {Record<string, { title: string, lines: Line[] }>} */
export const ROWS = {
  'low-rate': {
    title: 'one put every 50 ms, p50 in ms',
    lines: ['cold', 'warm'].map((state) => [`${state}.lowRate`, state, '≤ 0.9 ×']),
  },
  kubernetes: {
    title: 'ConfigMaps through an API server, one at a time, p50 in ms',
    lines: ['cold', 'warm'].flatMap((state) =>
      ['create', 'update', 'get'].map(
        (verb) => /** @type {Line} */ ([`${state}.${verb}`, `${state}, ${verb}`, '≤ 1 ×']),
      ),
    ),
  },
  appends: {
    title: 'one clerk, one at a time, p50 in ms (on etcd, each is a read and a transaction)',
    lines: [
      ['cold.appends', 'cold, first 1,000', '≤ 1.5'],
      ['warm.appends', 'warm'],
      ['labShare', "cold, in % of the course lab's 33.3 ms"],
    ],
  },
  puts: {
    title: "etcd's protocol, 1,000 outstanding on 50 connections, per second",
    lines: [
      ['warm.puts', 'warm, one key', '≥ 5 ×'],
      ['warm.spreadPuts', 'warm, 10,000 keys'],
      ['putsLoadUs', 'CPU time of the load generator, µs a call'],
    ],
  },
  clerk: {
    title: "puts of one clerk, 1,000 outstanding, per second (etcd's figure is the one above)",
    lines: [
      ['warm.clerk', 'warm, 10,000 keys'],
      ['clerkShare', "relative to one key through etcd's protocol", '≥ 1'],
    ],
  },
  gets: {
    title: "linearizable, etcd's protocol, 1,000 outstanding on 50 connections, per second",
    lines: [
      ['warm.gets', 'warm, one key', '≥ 200000'],
      ['getsLoadUs', 'CPU time of the load generator, µs a call'],
    ],
  },
  failover: {
    title: "a clerk's longest write pause after kill -9 of the leader, in ms",
    lines: [
      ['pauseP50', 'p50'],
      ['pauseP99', 'p99', '≤ 200'],
    ],
  },
  idle: {
    title: 'CPU of the busiest idle member, in % of a core',
    lines: ['cold', 'warm'].map((state) => [`${state}.idle`, state, '≤ 1']),
  },
  memory: {
    title: 'resident memory of the largest member, in MiB (the burst on etcd is a tenth of ours)',
    lines: [
      ['cold.rss', 'cold, idle', '≤ 60'],
      ['cold.anonymous', '  anonymous part'],
      ['warm.rss', 'after the burst', '≤ 150'],
      ['warm.anonymous', '  anonymous part'],
      ['end.rss', 'after the warm rows', '≤ 150'],
      ['end.anonymous', '  anonymous part'],
    ],
  },
};
