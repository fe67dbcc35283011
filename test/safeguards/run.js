/*
 * Deletes each safeguard of deletions.txt in a copy of the sources, and expects its test to fail.
 *
 *   node test/safeguards/run.js [--fit] [PATH...]
 *
 * PATH chooses the rows of the source files below it. `--fit` runs no test, and only names the rows
 * whose text no longer fits the source.
 */
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const LIST = 'test/safeguards/deletions.txt';
const COPIED = ['src', 'test', 'proto', 'package.json', 'tsconfig.json', 'vitest.config.ts'];
/** A test that waits for a refusal may wait for ever. Its timeout counts as a failure. */
const TEST_TIMEOUT_MS = 30_000;
const RUN_TIMEOUT_MS = 900_000;

function readRows() {
  let [file, test] = ['', ''];
  return readFileSync(join(ROOT, LIST), 'utf8')
    .split(/\r?\n/)
    .flatMap((line, at) => {
      if (line === '' || line.startsWith('#')) return [];
      if (!line.startsWith(' ')) {
        [file, test] = line.split(/ +/);
        return [];
      }
      const [text, replacement] = line.trim().split(' ⇒ ');
      return { place: `${LIST}:${at + 1}`, file, test, text, replacement };
    });
}

/** The source without the row's safeguard. Null unless its text stands there exactly once. */
function mutantOf({ file, text, replacement }) {
  if (!existsSync(join(ROOT, file))) return null;
  const source = readFileSync(join(ROOT, file), 'utf8');
  // The formatter may move white space and commas.
  const offsets = Array.from(source.matchAll(/[^\s,]/g), ({ index }) => index);
  const bare = (some) => some.replace(/[\s,]/g, '');
  const [before, deleted, after] = text.split(/[«»]/).map(bare);
  const pieces = bare(source).split(before + deleted + after);
  if (pieces.length !== 2) return null;
  const first = pieces[0].length + before.length;
  const [start, end] = [offsets[first], offsets[first + deleted.length - 1] + 1];
  return source.slice(0, start) + replacement + source.slice(end);
}

function vitest(cwd, args, env = {}) {
  const main = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
  return spawnSync(process.execPath, [main, 'run', '--bail=1', ...args], {
    cwd,
    env: { ...process.env, QUORATE_TEST_TIERS: 'quick', ...env },
    stdio: cwd === ROOT ? 'inherit' : 'ignore',
    timeout: RUN_TIMEOUT_MS,
  });
}

/** A mutant that does not even load fails no test, so it does not count as noticed. */
function isNoticed(row, copy) {
  const report = join(copy, 'report.json');
  rmSync(report, { force: true });
  writeFileSync(join(copy, row.file), mutantOf(row));
  const flags = [`--testTimeout=${TEST_TIMEOUT_MS}`, '--reporter=json', `--outputFile=${report}`];
  vitest(copy, [...flags, row.test], { QUORATE_TEST_BUILT: '1' });
  cpSync(join(ROOT, row.file), join(copy, row.file));
  return existsSync(report) && JSON.parse(readFileSync(report, 'utf8')).numFailedTests > 0;
}

function countSurvivors(rows) {
  const copy = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-safeguards-')));
  try {
    for (const name of COPIED) cpSync(join(ROOT, name), join(copy, name), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'), 'junction');
    return rows.filter((row) => {
      const hasSurvived = !isNoticed(row, copy);
      console.log(`${row.place}: ${hasSurvived ? 'NOT NOTICED' : 'noticed'} by ${row.test}`);
      return hasSurvived;
    }).length;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/** Returns the problem, or null. */
function run(paths, onlyFit) {
  const isChosen = ({ file }) => paths.some((path) => file.startsWith(path.replaceAll('\\', '/')));
  const rows = readRows().filter(isChosen);
  if (rows.length === 0) return `${LIST} has no row for ${paths.join(', ')}`;
  const stale = rows.filter((row) => mutantOf(row) === null || !existsSync(join(ROOT, row.test)));
  for (const { place, file, test } of stale) {
    console.error(`${place}: the text is not in ${file} exactly once, or ${test} is missing`);
  }
  if (stale.length > 0) return `correct these rows: ${stale.length} of ${rows.length}`;
  if (onlyFit) return null;
  if (vitest(ROOT, [...new Set(rows.map(({ test }) => test))]).status !== 0) {
    return 'the tests must pass before anything is deleted';
  }
  const survivors = countSurvivors(rows);
  return survivors === 0 ? null : `${survivors} of ${rows.length} deletions were not noticed`;
}

const { values, positionals } = parseArgs({
  options: { fit: { type: 'boolean' } },
  allowPositionals: true,
});
const problem = run(positionals.length > 0 ? positionals : ['src'], values.fit === true);
if (problem !== null) {
  console.error(problem);
  process.exitCode = 1;
}
