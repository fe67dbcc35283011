/** The rows of the table, with their goals. */

/**
 * @typedef {object} Goal
 * @property {string} text
 * @property {true} [needsEtcd]
 * @property {(round: { ours: number, ratio: number, all: Figures }) => boolean} isMet
 *
 * @typedef {import('./round.js').Figures} Figures
 * @typedef {[figure: string, label: string, goal?: Goal]} Line
 */

/** @type {(bound: number) => Goal} */
const atMost = (bound) => ({ text: `≤ ${bound}`, isMet: ({ ours }) => ours <= bound });
/** @type {(bound: number) => Goal} */
const ratioAtMost = (bound) => ({
  text: `≤ ${bound} ×`,
  needsEtcd: true,
  isMet: ({ ratio }) => ratio <= bound,
});
const PUTS_GOAL = { text: '≥ 5 ×', needsEtcd: true, isMet: ({ ratio }) => ratio >= 5 };
const CLERK_GOAL = { text: '> puts', isMet: ({ ours, all }) => ours > all['warm.puts'] };
const GETS_GOAL = { text: '≥ 200,000', isMet: ({ ours }) => ours >= 200_000 };

/** @type {Record<string, { title: string, digits: number, lines: Line[] }>} */
export const ROWS = {
  'low-rate': {
    title: 'one put every 50 ms, p50 in ms',
    digits: 2,
    lines: ['cold', 'warm'].map((state) => [`${state}.lowRate`, state, ratioAtMost(0.9)]),
  },
  kubernetes: {
    title: 'ConfigMaps through an API server, one at a time, p50 in ms',
    digits: 2,
    lines: ['cold', 'warm'].flatMap((state) =>
      ['create', 'update', 'get'].map((verb) => [
        `${state}.${verb}`,
        `${state}, ${verb}`,
        ratioAtMost(1),
      ]),
    ),
  },
  appends: {
    title: 'one clerk, one at a time, p50 in ms (on etcd, each is a read and a transaction)',
    digits: 2,
    lines: [
      ['cold.appends', 'cold, first 1,000', atMost(1.5)],
      ['warm.appends', 'warm'],
    ],
  },
  puts: {
    title: "etcd's protocol, 1,000 outstanding on 50 connections, per second",
    digits: 0,
    lines: [
      ['warm.puts', 'warm, one key', PUTS_GOAL],
      ['warm.spreadPuts', 'warm, 10,000 keys'],
    ],
  },
  clerk: {
    title: "puts of one clerk, 1,000 outstanding, per second (etcd's figure is the one above)",
    digits: 0,
    lines: [['warm.clerk', 'warm, 10,000 keys', CLERK_GOAL]],
  },
  gets: {
    title: "linearizable, etcd's protocol, 1,000 outstanding on 50 connections, per second",
    digits: 0,
    lines: [['warm.gets', 'warm, one key', GETS_GOAL]],
  },
  failover: {
    title: "a clerk's longest write pause after kill -9 of the leader, in ms",
    digits: 0,
    lines: [
      ['pauseP50', 'p50'],
      ['pauseP99', 'p99', atMost(200)],
    ],
  },
  idle: {
    title: 'CPU of the busiest idle member, in % of a core',
    digits: 2,
    lines: ['cold', 'warm'].map((state) => [`${state}.idle`, state, atMost(1)]),
  },
  memory: {
    title: 'resident memory of the largest member, in MiB (the burst on etcd is a tenth of ours)',
    digits: 0,
    lines: [
      ['cold.rss', 'cold, idle', atMost(60)],
      ['cold.anonymous', '  anonymous part'],
      ['warm.rss', 'after the burst', atMost(150)],
      ['warm.anonymous', '  anonymous part'],
      ['end.rss', 'after the warm rows', atMost(150)],
      ['end.anonymous', '  anonymous part'],
    ],
  },
};
