/** Prints the figures of all rounds as one table. */
import { median, p99 } from '../measure.js';
import { ROWS } from './rows.js';

/** @typedef {Record<'quorate' | 'etcd', import('./round.js').Figures>} Round */

/** The course lab allows this much time for each sequential append. */
const LAB_BOUND_MS = 100 / 3;

/**
 * @param {Set<string>} rows @param {Round[]} rounds
 * @returns {boolean} false if a goal was missed in any round
 */
export function printReport(rows, rounds) {
  console.log("\nFigures and ratios are medians of the rounds. A ratio is Quorate's to etcd's.\n");
  printCells('', ['Quorate', 'etcd', 'ratio', 'goal', 'met in'], 'Quorate by round');
  let isMet = true;
  for (const [name, { title, digits, lines }] of Object.entries(ROWS)) {
    if (!rows.has(name)) continue;
    console.log(`${name}: ${title}`);
    for (const line of lines) if (!printLine(line, digits, rounds)) isMet = false;
    const note = noteOf(name, (figure) => rounds.flatMap(({ quorate }) => quorate[figure] ?? []));
    if (note !== null) console.log(`  ${note}`);
  }
  return isMet;
}

/** @param {import('./rows.js').Line} line @param {number} digits @param {Round[]} rounds */
function printLine([figure, label, goal], digits, rounds) {
  const samples = rounds
    .map(({ quorate, etcd }) => ({ all: quorate, ours: quorate[figure], theirs: etcd[figure] }))
    .filter(({ ours }) => ours !== undefined)
    .map((sample) => ({ ...sample, ratio: sample.ours / sample.theirs }));
  if (samples.length === 0) return true;
  const hasEtcd = samples.every(({ theirs }) => theirs !== undefined);
  const middle = (field) => median(samples.map((sample) => sample[field]));
  const isJudged = goal !== undefined && (hasEtcd || !goal.needsEtcd);
  const met = isJudged ? samples.filter(goal.isMet).length : null;
  const cells = [
    format(middle('ours'), digits),
    hasEtcd ? format(middle('theirs'), digits) : '–',
    hasEtcd ? `${format(middle('ratio'), 2)} ×` : '–',
    goal?.text ?? '',
    isJudged ? `${met} of ${samples.length}` : '',
  ];
  printCells(label, cells, samples.map(({ ours }) => format(ours, digits)).join('  '));
  return !isJudged || met === samples.length;
}

/** @param {string} row @param {(figure: string) => number[]} ours @returns {string | null} */
function noteOf(row, ours) {
  if (row === 'appends') {
    const times = format(LAB_BOUND_MS / median(ours('cold.appends')), 0);
    return `cold is ${times} × below the lab's ${format(LAB_BOUND_MS, 1)} ms`;
  }
  if (row === 'puts' || row === 'gets') {
    return `the load generator takes ${format(median(ours(`${row}LoadUs`)), 1)} µs of CPU a call`;
  }
  if (row === 'failover') {
    const pauses = ours('pausesMs');
    const [high, longest] = [p99(pauses), Math.max(...pauses)].map((ms) => format(ms, 0));
    return `all kills of Quorate (${pauses.length}): p99 ${high} ms, longest ${longest} ms`;
  }
  return null;
}

/** @param {string} label @param {string[]} cells @param {string} last */
function printCells(label, cells, last) {
  console.log(`  ${label.padEnd(20)}${cells.map((cell) => cell.padStart(10)).join('')}   ${last}`);
}

/** @param {number} value @param {number} digits */
function format(value, digits) {
  return digits === 0 ? Math.round(value).toLocaleString('en') : value.toFixed(digits);
}
