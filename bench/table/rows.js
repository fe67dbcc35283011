/** The rows of the table, with their goals. round.js measures the figures under these names. */

/** @typedef {[figure: string, label: string, goal?: import('../harness/figures.js').Goal]} Line */

/** @type {Record<string, { title: string, inEveryRound?: boolean, lines: Line[] }>} */
export const ROWS = {
  'low-rate': {
    title: 'one put every 50 ms, p50 in ms',
    lines: [
      ['aged.lowRate', 'after 4,000 single puts', '≤ 1.1 ×'],
      ['warm.lowRate', 'after a burst', '≤ 1.3 ×'],
      ['cold.lowRate', 'just after the start', '≤ 1.9 ×'],
    ],
  },
  follower: {
    title: 'puts through a follower, each load after a warm-up of its own kind',
    lines: [
      ['follower.lowRate', 'one every 50 ms, p50 in ms'],
      ['follower.puts', '1,000 outstanding, 10,000 keys, per second'],
    ],
  },
  kubernetes: {
    title: 'ConfigMaps through an API server, one at a time, p50 in ms',
    lines: ['cold', 'warm'].flatMap((state) =>
      ['create', 'update', 'get'].map(
        (verb) => /** @type {Line} */ ([`${state}.${verb}`, `${state}, ${verb}`]),
      ),
    ),
  },
  appends: {
    title: 'one clerk, one at a time, p50 in ms (on etcd, each is a read and a transaction)',
    lines: [
      ['cold.appends', 'cold, first 1,000'],
      ['warm.appends', 'warm'],
      ['labShare', "cold, in % of the course lab's 33.3 ms"],
    ],
  },
  puts: {
    title: "etcd's protocol, 1,000 outstanding on 50 connections, per second",
    lines: [
      ['warm.puts', 'warm, one key'],
      ['warm.spreadPuts', 'warm, 10,000 keys', '≥ 2.6 ×'],
      ['putsLoadUs', 'CPU time of the load generator, µs a call'],
    ],
  },
  clerk: {
    title: "puts of one clerk, 1,000 outstanding, per second (etcd's figure is the one above)",
    lines: [
      ['warm.clerk', 'warm, 10,000 keys'],
      ['clerkShare', "relative to one key through etcd's protocol"],
    ],
  },
  gets: {
    title: "linearizable, etcd's protocol, 1,000 outstanding on 50 connections, per second",
    lines: [
      ['warm.gets', 'warm, one key'],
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
    title: 'CPU of the busiest idle member in the median second, in % of a core',
    lines: ['cold', 'warm'].map((state) => [`${state}.idle`, state]),
  },
  memory: {
    title: 'resident memory of the largest member, in MiB (the burst on etcd is a tenth of ours)',
    lines: [
      ['cold.rss', 'cold, idle', '≤ 80'],
      ['cold.anonymous', '  anonymous part'],
      ['warm.rss', 'after the burst', '≤ 195'],
      ['warm.anonymous', '  anonymous part'],
      ['end.rss', 'after the warm rows'],
      ['end.anonymous', '  anonymous part'],
    ],
  },
  start: {
    title: 'from the launch of three new members until all know a leader',
    lines: [['start', 'seconds']],
  },
  command: {
    title: 'CPU time of `quorate put` and of `etcdctl put`',
    lines: [['command', 'ms']],
  },
  steady: {
    title: 'disturbances under all loads of a round, without the kills',
    inEveryRound: true,
    lines: [
      ['elections', 'leader changes, counted as new terms', '≤ 0'],
      ['failedCalls', 'failed calls', '≤ 0'],
    ],
  },
};

/** The rows that `--before` measures on an earlier build too. */
export const ROWS_OF_BEFORE = ['low-rate', 'puts', 'gets', 'idle', 'memory', 'start', 'command'];
