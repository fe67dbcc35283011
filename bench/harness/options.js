/** How a benchmark declares its options. Parsing and help derive from that declaration. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

/**
 * @template T
 * @typedef {object} Option
 * @property {string} about
 * @property {T} full The default.
 * @property {T} short The default of a smoke run.
 * @property {(text: string, flag: string) => T} [parse] An option without it takes no value.
 */

/**
 * @template {Record<string, Option<unknown>>} O
 * @typedef {object} Benchmark
 * @property {string} title
 * @property {string} method How it measures, for the help.
 * @property {O} options
 * @property {boolean} [takesOperands]
 * @property {(given: { [K in keyof O]: O[K]['full'] } & Operands) => Promise<void>} run
 */

/** @typedef {{ operands: string[] }} Operands The arguments that are no options. */

/** A mistake in the command. It is printed as one line, and the exit code is 2. */
export class UsageError extends Error {}

const THIS_BUILD = fileURLToPath(new URL('../../dist', import.meta.url));

/** The values of the options that every benchmark has. */
export const settings = { short: false, dist: THIS_BUILD, profile: '' };
const SHARED = {
  short: flag('a smoke run: tiny sizes, and no goals'),
  dist: build('another build of the members and clerks'),
  profile: text("a directory for the members' CPU profiles"),
};

/** @template {Record<string, Option<unknown>>} O @param {Benchmark<O>} benchmark */
export function define(benchmark) {
  return benchmark;
}

/** @param {string} about @returns {Option<boolean>} */
export function flag(about) {
  return { about, full: false, short: false };
}

/** @param {string} about @returns {Option<string>} */
export function text(about) {
  return { about, full: '', short: '', parse: (given) => given };
}

/** The path of a build's `dist`; empty if not given. @param {string} about */
export function build(about) {
  return { ...text(about), parse: distOf };
}

/**
 * A whole number.
 * @param {string} about @param {{ full: number, short: number, min?: number }} values
 * @returns {Option<number>}
 */
export function count(about, { full, short, min = 1 }) {
  /** @param {string} given @param {string} flag */
  const parse = (given, flag) => {
    if (/^\d{1,9}$/.test(given) && Number(given) >= min) return Number(given);
    throw new UsageError(`${flag} is '${given}', but must be a whole number of at least ${min}`);
  };
  return { about, full, short, parse };
}

/** Some of `names`, or null if not given. @param {string[]} names @returns {Option<string[]?>} */
export function someOf(names) {
  /** @param {string} given @param {string} flag */
  const parse = (given, flag) => {
    const unknown = given.split(',').find((name) => !names.includes(name));
    if (unknown === undefined) return given.split(',');
    throw new UsageError(`${flag} has '${unknown}', but takes only ${names.join(', ')}`);
  };
  return { about: `some of ${names.join(',')}`, full: null, short: null, parse };
}

/** Chooses a size that is no option. @template T @param {{ full: T, short: T }} sizes */
export function sized({ full, short }) {
  return settings.short ? short : full;
}

/** Returns the absolute path of a build. @param {string} path */
export function distOf(path) {
  if (existsSync(join(path, 'cli/main.js'))) return resolve(path);
  throw new UsageError(`${path} has no cli/main.js: build it, or correct the path`);
}

/** Also fills `settings`. @param {Benchmark<{}>} benchmark @param {string[]} args */
export function parseOptions(benchmark, args) {
  const { values, positionals } = split(benchmark, args);
  settings.short = values['short'] === true;
  const entries = optionsOf(benchmark).map(([name, option]) => {
    const given = values[name];
    if (given === undefined) return [name, sized(option)];
    return [name, option.parse?.(String(given), `--${name}`) ?? true];
  });
  const options = Object.fromEntries(entries);
  Object.assign(settings, { dist: options.dist || THIS_BUILD, profile: options.profile });
  return { ...options, operands: positionals };
}

/** @param {Benchmark<{}>} benchmark @param {string[]} args */
function split(benchmark, args) {
  /** @type {Record<string, { type: 'string' | 'boolean' }>} */
  const options = {};
  for (const [name, { parse }] of optionsOf(benchmark)) {
    options[name] = { type: parse === undefined ? 'boolean' : 'string' };
  }
  try {
    return parseArgs({ args, options, allowPositionals: benchmark.takesOperands ?? false });
  } catch (cause) {
    throw new UsageError(/** @type {Error} */ (cause).message.split(/\.\s/)[0], { cause });
  }
}

/** @param {Benchmark<{}>} benchmark */
export function helpOf(benchmark) {
  const lines = optionsOf(benchmark).map(([name, { about, full, parse }]) => {
    const isCount = typeof full === 'number';
    const usage = `--${name} ${isCount ? 'N' : parse === undefined ? '' : 'TEXT'}`;
    return `  ${usage.padEnd(18)}${about}${isCount ? ` [${full}]` : ''}`;
  });
  return `${benchmark.title}\n\n${benchmark.method.replace(/^\n/, '')}\n\n${lines.join('\n')}

A figure is the median of the rounds, followed by the least and the greatest.
The exit code is 1 if a goal was missed.
QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).`;
}

/** @param {Benchmark<{}>} benchmark @returns {[string, Option<unknown>][]} */
function optionsOf({ options }) {
  return Object.entries({ ...options, ...SHARED });
}
