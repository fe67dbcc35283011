import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { closeClusters, startCluster, versionOf } from './harness/clusters.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { HAS_STATUS } from './harness/machine.js';
import { build, count, define, settings, someOf, text, UsageError } from './harness/options.js';
import { startPostgres } from './peers/servers.js';
import { SLEEP_MS } from './workflows/flow.js';
import { restateProgram, startRestate } from './workflows/restate-servers.js';
import { SYNC_DELAY_MS } from './workflows/servers.js';

/** @import { Round } from './workflows/client.js' */

const FOLDER = fileURLToPath(new URL('workflows', import.meta.url));
const SIDES = /** @type {const} */ (['quorate', 'baseline', 'dbos', 'restate']);
const ROUND_MS_MAX = 300_000;

/** @typedef {(typeof SIDES)[number]} Side */

export const benchmark = define({
  title: 'workflows beside DBOS, Restate and another build',
  method: `
  npm install --prefix bench/workflows --no-package-lock --ignore-scripts
  npm run bench -- workflows --members 1 --baseline ../before/dist

It needs Linux, and for DBOS the programs of PostgreSQL in the PATH. All sides have the same number
of servers. Each round starts new ones, and one new process that starts and runs the workflows.
A workflow has five empty steps. The run fails if a result is wrong, or if a step runs twice.
All sides keep the history of a finished workflow, and its removal is not measured.
DBOS starts a workflow without a queue, and keeps a waiting one in memory. The others suspend it.
With strace in the PATH, the first round ends with slow syncs, and fails if a step skips that wait.`,
  options: {
    only: someOf([...SIDES]),
    baseline: build('a build to compare with'),
    packages: text('the folder in which the other engines are installed'),
    members: count('servers of each side', { full: 3, short: 1 }),
    outstanding: count('workflows in flight', { full: 200, short: 4 }),
    seconds: count('seconds of warming up, and of load', { full: 3, short: 1 }),
    events: count('events a round', { full: 21, short: 2 }),
    steps: count('steps of the long workflow', { full: 300, short: 10 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ only, baseline, members: size, outstanding, seconds, events, rounds, ...given }) {
    if (!HAS_STATUS) throw new UsageError("this benchmark needs Linux's /proc");
    const packages = resolve(given.packages || FOLDER);
    const sides = SIDES.filter((side) => {
      if (only !== null && !only.includes(side)) return false;
      const lack = lackOf(side, { baseline, packages });
      if (lack !== null && only !== null) throw new UsageError(`${side} needs ${lack}`);
      if (lack !== null) console.log(`${side} is left out, because it needs ${lack}`);
      return lack === null;
    });
    const hasStrace = !settings.short && versionOf('strace') !== null;
    const figures = await alternate({ rounds, sides }, async (side, round) => {
      const dist = side === 'baseline' ? baseline : settings.dist;
      const { urls, members } = await startServers(side, { size, dist, packages });
      try {
        return await runClient({
          kind: side === 'baseline' ? 'quorate' : side,
          target: { urls, dist, packages, outstanding },
          servers: members.flatMap(({ pid }) => pid ?? []),
          ...{ seconds, events, longSteps: given.steps, slowsSyncs: hasStrace && round === 1 },
        });
      } finally {
        await closeClusters();
        await Promise.all(members.map((member) => member.kill()));
      }
    });
    const rows = {
      perSecond: `workflows per second, ${outstanding} in flight`,
      cpuMs: '  CPU of servers and worker, ms a workflow',
      mib: '  resident memory of all servers, MiB',
      loneMs: 'a lone workflow, p50, ms',
      ...(hasStrace && { slowDiskMs: `the same if a sync takes ${SYNC_DELAY_MS} ms, ms` }),
      wakeMs: 'from an event to the next step, p50, ms',
      longMs: `${given.steps} steps, ${Math.floor(given.steps / 10)} sleeps of ${SLEEP_MS} ms, ms`,
    };
    const [first = 'quorate', ...others] = sides;
    for (const other of others.length > 0 ? others : [null]) {
      printColumns(first, other ?? '');
      for (const [row, label] of Object.entries(rows))
        print(label, figures(first, row), { baseline: other === null ? [] : figures(other, row) });
    }
  },
});

/** @param {Side} side @param {{ baseline: string, packages: string }} given */
function lackOf(side, { baseline, packages }) {
  if (side === 'quorate') return null;
  if (side === 'baseline') return baseline === '' ? '--baseline' : null;
  if (side === 'dbos' && versionOf('postgres') === null) return 'postgres in the PATH';
  const path =
    side === 'dbos' ? join(packages, 'node_modules/@dbos-inc/dbos-sdk') : restateProgram(packages);
  return existsSync(path) ? null : `npm install in ${packages}`;
}

/** @param {Side} side @param {{ size: number, dist: string, packages: string }} given */
function startServers(side, { size, dist, packages }) {
  if (side === 'dbos') return startPostgres(size);
  return side === 'restate' ? startRestate(size, packages) : startCluster({ size, dist });
}

/** @param {Round} round @returns {Promise<Record<string, number | number[]>>} */
async function runClient(round) {
  const { profile } = settings;
  const flags = profile ? ['--cpu-prof', '--cpu-prof-dir', join(profile, 'client')] : [];
  const args = [...flags, join(FOLDER, 'client.js'), JSON.stringify(round)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: ROUND_MS_MAX });
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
}
