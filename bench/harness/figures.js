/** Runs alternating rounds, and prints figures with their spread and their goals. */
import { median, percentile } from './loops.js';
import { stolenMs } from './machine.js';
import { settings } from './options.js';

/**
 * A goal that ends in `×` bounds the ratio to the baseline.
 * @typedef {`${'≤' | '≥'} ${number}${'' | ' ×'}`} Goal
 */

/**
 * Measures every side once a round. The order rotates, so that drift and periodic work affect all
 * alike. It returns a function that gives one figure of one side, from all rounds that have it.
 * @template Side
 * @template {Record<string, number | number[]>} Figures
 * @param {{ rounds: number, sides: readonly Side[], warmsUp?: boolean }} plan
 *   `warmsUp` adds a round 0 that does not count, except in a smoke run.
 * @param {(side: Side, round: number) => Promise<Figures>} measure
 * @returns {Promise<(side: Side, figure: keyof Figures) => number[]>}
 */
export async function alternate({ rounds, sides, warmsUp = false }, measure) {
  /** @type {{ side: Side, figures: Figures }[]} */
  const results = [];
  for (let round = warmsUp && !settings.short ? 0 : 1; round <= rounds; round++) {
    const [startMs, stolenBeforeMs] = [performance.now(), stolenMs()];
    const first = Math.max(0, round - 1) % sides.length;
    for (const side of [...sides.slice(first), ...sides.slice(0, first)]) {
      const figures = await measure(side, round);
      if (round > 0) results.push({ side, figures });
    }
    const elapsedMs = performance.now() - startMs;
    const stolen = Math.round((100 * (stolenMs() - stolenBeforeMs)) / elapsedMs);
    const noise = stolen > 0 ? `; the hypervisor withheld ${stolen} % of the CPU time` : '';
    console.error(`round ${round} of ${rounds} took ${format(elapsedMs / 1_000)} s${noise}`);
  }
  return (side, figure) =>
    results
      .filter((result) => result.side === side)
      .flatMap(({ figures }) => figures[figure] ?? []);
}

/** Names the columns of the next figures. @param {string} measured @param {string} baseline */
export function printColumns(measured, baseline) {
  printCells('', [measured, baseline, baseline && 'ratio']);
}

/**
 * Prints a figure. A missed goal sets the exit code.
 * @param {string} label It ends with the unit.
 * @param {number | number[]} figure One value, or one for each round.
 * @param {object} more
 * @param {number | number[]} [more.baseline] Ratios compare the values of the same round.
 * @param {Goal | undefined} [more.goal] The median must meet it.
 * @param {boolean} [more.inEveryRound] Every round must meet it.
 */
export function print(label, figure, { baseline = [], goal, inEveryRound = false } = {}) {
  const [values, bases] = [[figure].flat(), [baseline].flat()];
  const ratios = bases.map((base, round) => (values[round] ?? NaN) / base);
  const cells = [spreadOf(values), spreadOf(bases), bases.includes(0) ? '' : spreadOf(ratios)];
  const judged = goal?.endsWith('×') ? ratios : values;
  if (goal !== undefined && judged.length > 0 && !settings.short) {
    const bound = Number.parseFloat(goal.slice(2));
    const isMet = (inEveryRound ? judged : [median(judged)]).every((value) =>
      goal.startsWith('≤') ? value <= bound : value >= bound,
    );
    if (!isMet) process.exitCode = 1;
    cells.push(`goal ${goal}: ${isMet ? 'met' : 'MISSED'}`);
  }
  printCells(label, cells);
}

/**
 * Compares the latencies of two sides. Both forms of the p99 must meet the goal, because a single
 * stall can decide that of all calls.
 * @template Side
 * @param {(side: Side, figure: keyof import('./loops.js').Timing) => number[]} figures
 * @param {{ side: Side, base: Side, goal?: Goal }} comparison
 */
export function printLatencies(figures, { side, base, goal }) {
  /** @param {Side} of */
  const p99 = (of) => percentile(figures(of, 'latenciesMs'), 99);
  print('puts per second', figures(side, 'perSecond'), { baseline: figures(base, 'perSecond') });
  print('p50, ms', figures(side, 'p50'), { baseline: figures(base, 'p50') });
  print('p99 by rounds, ms', figures(side, 'p99'), { baseline: figures(base, 'p99'), goal });
  print('p99 of all puts, ms', p99(side), { baseline: p99(base), goal });
}

/** @param {string} what @param {{ got: number, wanted: number }} count */
export function expectCount(what, { got, wanted }) {
  if (got !== wanted) throw new Error(`got ${got} ${what} instead of ${wanted}`);
}

/** @param {string} label @param {string[]} cells */
function printCells(label, cells) {
  console.log(`  ${label.padEnd(45)} ${cells.map((cell) => cell.padEnd(24)).join(' ')}`.trimEnd());
}

/** @param {number[]} values */
function spreadOf(values) {
  if (values.length < 2) return values.map(format).join('');
  const [least, greatest] = [Math.min(...values), Math.max(...values)].map(format);
  return `${format(median(values))} (${least}–${greatest})`;
}

/** @param {number} value */
export function format(value) {
  const digits =
    Math.abs(value) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 };
  return value.toLocaleString('en', digits);
}
