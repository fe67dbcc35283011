/*
 * Answers the questions of .ci/run, one line for each item. It runs before `npm ci`.
 *
 *   names [PHASE]   the long campaigns
 *   part NUMBER     those of one part
 *   since COMMIT    those that the changes affect, each with the reason
 *   seed            the first seed of this commit
 *   commands NAME   a campaign's commands
 *   files NAME      its test files
 *   variables NAME  the variables for these files
 */

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { CAMPAIGNS } from './campaigns.js';
import { dependenciesDiffer, filesOf, ROOT, read, select, sourcesIn } from './selection.js';

/** Seeds below this are left to the tests' own defaults. All seeds have at most 9 digits. */
const SEED_MIN = 1_000_000;
const SEEDS = 900_000_000;

/** @type {(message: string) => never} */
function refuse(message) {
  console.error(`.ci/run: ${message}`);
  process.exit(2);
}

/** @type {(...args: string[]) => string | null} Null if git is missing or fails. */
function git(...args) {
  const { status, stdout } = spawnSync('git', args, { cwd: ROOT, maxBuffer: 2 ** 28 });
  return status === 0 ? String(stdout) : null;
}

/** @type {(...args: string[]) => string[]} */
function pathsFromGit(...args) {
  const output = git(...args) ?? refuse(`'git ${args.join(' ')}' failed`);
  return output.split('\0').filter((path) => path !== '');
}

/** @type {(name: string) => string[]} */
function since(name) {
  const commit =
    git('rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`)?.trim() ??
    refuse(`git knows no commit '${name}' here; name another, fetch it, or use '.ci/run full'`);
  const paths = [
    ...pathsFromGit('diff', '--name-only', '--no-renames', '--relative', '-z', commit, '--'),
    ...pathsFromGit('ls-files', '--others', '--exclude-standard', '-z'),
  ];
  const before = git('show', `${commit}:./package.json`) ?? '{}';
  const hasNewDependencies = dependenciesDiffer(before, read('package.json'));
  return select(paths, { hasNewDependencies }).map(({ name, reasons: [first, ...more] }) => {
    const others = more.length > 0 ? `, and ${more.length} more` : '';
    return `${name.padEnd(11)} ${JSON.stringify(first).slice(1, -1)}${others}`;
  });
}

/** Without git, a hash of the sources stands for the commit. */
function seed() {
  const given = process.env['SEED'] || process.env['FIRST_SEED'];
  if (given) {
    if (/^\d{1,9}$/.test(given)) return Number(given);
    refuse(`SEED is '${given}'; give the first seed, a number of at most 9 digits`);
  }
  const hash =
    git('rev-parse', '--verify', '--quiet', 'HEAD') ??
    createHash('sha256').update(sourcesIn('src').map(read).join()).digest('hex');
  return SEED_MIN + (Number.parseInt(hash.slice(0, 8), 16) % SEEDS);
}

/** @type {(question: string, argument: string) => readonly unknown[]} */
function answer(question, argument) {
  if (question === 'seed') return [seed()];
  if (question === 'since') return since(argument);
  if (question === 'names') {
    return CAMPAIGNS.filter(({ phase }) => [phase, ''].includes(argument)).map(({ name }) => name);
  }
  if (question === 'part') {
    const names = CAMPAIGNS.filter(({ part }) => `${part}` === argument).map(({ name }) => name);
    const last = Math.max(...CAMPAIGNS.map(({ part }) => part));
    return names.length > 0 ? names : refuse(`there is no part ${argument}; choose 1 to ${last}`);
  }
  const campaign =
    CAMPAIGNS.find(({ name }) => name === argument) ?? refuse(`there is no campaign '${argument}'`);
  if (question === 'commands') return campaign.commands ?? [];
  if (question === 'files') return filesOf(campaign);
  if (question !== 'variables') refuse(`plan.js knows no question '${question}'`);
  const { workers = 2, variables } = campaign;
  const all = { QUORATE_TEST_SCALE: 'full', VITEST_MAX_WORKERS: workers, ...variables };
  return Object.entries(all).map(([name, value]) => `${name}=${value}`);
}

const [question = '', argument = ''] = process.argv.slice(2);
for (const line of answer(question, argument)) console.log(String(line));
