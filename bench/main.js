/** Runs one benchmark by name. `npm run bench -- --help` lists them. */
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { cleanUpAtExit } from './clean-up.js';
import { UsageError } from './usage.js';

/**
 * The benchmark NAME is in NAME.js, whose first comment is its help. `entry` is the exported
 * function, which takes the arguments and returns an exit code. A file without one runs on import.
 * @type {{ name: string, entry?: string, readsArgv?: true, about: string }[]}
 */
const BENCHMARKS = [
  { name: 'table', entry: 'benchTable', about: 'all speed goals, beside etcd (the default)' },
  { name: 'access', entry: 'benchAccess', about: 'puts with and without a login' },
  { name: 'builds', entry: 'benchBuilds', about: 'CPU time per call of several builds' },
  { name: 'clerk', entry: 'benchClerk', about: 'one clerk with 1, 100 and 1,000 calls pending' },
  { name: 'dashboard', entry: 'benchDashboard', about: 'puts beside 100 viewers of the page' },
  { name: 'defragment', entry: 'benchDefragment', about: 'giving back 2 of 4 GB under load' },
  { name: 'flood', entry: 'benchFlood', about: 'puts while another user floods the cluster' },
  { name: 'hash', entry: 'benchHash', about: 'HashKV of 1 GiB' },
  { name: 'history', readsArgv: true, about: 'a million calls, recorded and checked' },
  { name: 'http2', about: "our HTTP/2 beside Node's" },
  { name: 'list', entry: 'benchList', about: 'puts during a list of 48 MB' },
  { name: 'login', entry: 'benchLogin', about: 'a login with a password, beside etcd' },
  { name: 'queue', about: 'fifty workers on one queue, and scans' },
  { name: 'ranges', entry: 'benchRanges', about: 'limited ranges among 10 million keys' },
  { name: 'refusals', entry: 'benchRefusals', about: 'the cost of requests above a limit' },
  { name: 'replace', entry: 'benchReplace', about: 'an empty member replaces a dead one' },
  { name: 'state', entry: 'benchState', about: 'large states' },
  { name: 'watchers', entry: 'benchWatchers', about: '10,000 watchers, of which 100 do not read' },
  { name: 'wire', entry: 'benchWire', about: "etcd's API under h2load, beside etcd" },
];

const argv = process.argv.slice(2);
const given = argv.length === 0 || argv[0].startsWith('-') ? null : argv.shift();
const benchmark = BENCHMARKS.find(({ name }) => name === (given ?? 'table'));
try {
  process.exit(await run());
} catch (error) {
  if (!(error instanceof UsageError || /^ERR_PARSE_ARGS/.test(error.code))) throw error;
  const [problem] = error.message.split(/\.\s/);
  const help = given === benchmark?.name ? `${given} --help` : '--help';
  console.error(`bench: ${problem}; see npm run bench -- ${help}`);
  process.exit(2);
}

/** @returns {Promise<number | undefined>} the exit code */
async function run() {
  if (benchmark === undefined) throw new UsageError(`there is no benchmark '${given}'`);
  const { name, entry, readsArgv } = benchmark;
  const file = new URL(`./${name}.js`, import.meta.url);
  if (argv.includes('--help') || argv.includes('-h')) {
    printHelp(file);
    return 0;
  }
  if (entry === undefined && !readsArgv) parseArgs({ args: argv }); // Refuses every argument.
  cleanUpAtExit();
  const exports = await import(file.href);
  return entry === undefined ? process.exitCode : exports[entry](argv);
}

/** @param {URL} file */
function printHelp(file) {
  if (given === null) {
    console.log('Usage: npm run bench -- [NAME] [OPTIONS]. Each NAME has its own --help.\n');
    for (const { name, about } of BENCHMARKS) console.log(`  ${name.padEnd(11)}${about}`);
    console.log();
  }
  const [comment] = readFileSync(file, 'utf8').split('*/');
  console.log(comment.replace(/^[/ ]\*+ ?/gm, '').trim());
}
