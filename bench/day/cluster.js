/**
 * The cluster of "Deploy it" in docs/manual/START.md, on 127.0.0.1 to 127.0.0.3. Each member has
 * the settings that `quorate init` wrote, except for its directories and its port behind a relay.
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Link } from '../distance/link.js';
import { SLOW_DISK_VARIABLES, SlowDisk } from '../distance/slow-disk.js';
import { findFreePorts, MemberProcess, ownLaunch } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { serveCommand, startMember } from '../harness/clusters.js';
import { range } from '../harness/etcd-api.js';
import { sleep, until } from '../harness/loops.js';
import { settings } from '../harness/options.js';

/**
 * @import { Journal } from './journal.js'
 * @typedef {Awaited<ReturnType<typeof startOperatedCluster>>} OperatedCluster
 * @typedef {Awaited<ReturnType<typeof installMember>>} Machine
 */

const HOSTS = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
const ROUND_TRIP_MS = 2;
const SYNC_MS = 3;
/** A hiccup delays the syncs that begin within this time. */
const HICCUP_WINDOW_MS = 200;
const ADD_USER = [
  'role add app',
  'role grant-permission app readwrite app/ --prefix',
  'user add app --no-password',
  'user grant-role app app',
];

/** Resolves when the user `app` may use the keys below `app/`. @param {Journal} journal */
export async function startOperatedCluster(journal) {
  const initDirectory = join(newDirectory(), 'cluster');
  const [clientPort = 0, peerPort = 0] = await findFreePorts(2);
  await quorate([
    ...['init', initDirectory, '--user=app', ...HOSTS.map((host) => `--host=${host}`)],
    ...[`--client-port=${clientPort}`, `--peer-port=${peerPort}`],
  ]);
  const machines = await Promise.all(
    HOSTS.map((host) => installMember({ host, peerPort, initDirectory, journal })),
  );
  await Promise.all(machines.map(({ member }) => startMember(member)));
  const urls = HOSTS.map((host) => `https://${host}:${clientPort}`);
  /** @param {string} name */
  const path = (name) => join(initDirectory, name);
  const [ca, cert, key] = [path('ca.crt'), path('root.crt'), path('root.key')];
  const login = [`--endpoints=${urls}`, `--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
  const tls = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
  const untilWell = () =>
    until('a cluster that doctor finds well', () => quorate(['doctor', ...login]));
  await untilWell();
  for (const command of ADD_USER) await quorate([...command.split(' '), ...login]);
  const counts = { hiccups: 0 };
  return {
    initDirectory,
    counts,
    /** The flags of a command that root runs. */
    login,
    /** The options of the application's clerk. */
    clerkOptions: {
      endpoints: urls.join(),
      tls: { caFile: ca, certFile: path('users/app.crt'), keyFile: path('users/app.key') },
    },
    /** Reads as root, through etcd's API. @param {Parameters<typeof range>[1]} request */
    range: (request) => range(urls[0] ?? '', request, tls),
    /** @param {number} at @param {number} syncMs */
    async hiccup(at, syncMs) {
      counts.hiccups++;
      journal.note(`the disk of ${HOSTS[at]} takes ${syncMs} ms`);
      machines[at]?.disk.delaySyncs(syncMs);
      await sleep(HICCUP_WINDOW_MS);
      machines[at]?.disk.delaySyncs(SYNC_MS);
    },
    /** Follows docs/manual/OPERATING.md: in turn, and the leader last. @param {number} members */
    async restart(members) {
      await untilWell();
      for (const machine of (await leaderLast(machines)).slice(-members)) {
        await machine.restart();
        await untilWell();
      }
    },
    checkLogs() {
      for (const machine of machines) checkLog(machine, journal);
    },
  };
}

/** Runs the command, and rejects with its output unless it succeeds. @param {string[]} words */
export function quorate(words) {
  const main = join(settings.dist, 'cli/main.js');
  const { environment } = ownLaunch(process.env);
  return promisify(execFile)(process.execPath, [main, ...words], { env: environment });
}

/** @param {{ host: string, peerPort: number, initDirectory: string, journal: Journal }} place */
async function installMember({ host, peerPort, initDirectory, journal }) {
  const directory = join(initDirectory, host);
  const [innerPort = 0] = await findFreePorts(1);
  const link = new Link();
  link.set({ roundTripMs: ROUND_TRIP_MS });
  await link.relayTo(innerPort, { host, port: peerPort });
  const configPath = join(directory, 'quorate.yaml');
  const config = readFileSync(configPath, 'utf8')
    .replaceAll('/etc/quorate', directory)
    .replaceAll('/var/lib/quorate', join(directory, 'data'))
    .replace(/^listen-peer-urls: .*/m, `listen-peer-urls: https://127.0.0.1:${innerPort}`);
  writeFileSync(configPath, config);
  const disk = new SlowDisk(join(directory, 'delay'));
  disk.delaySyncs(SYNC_MS);
  const spec = {
    name: host,
    command: disk.wrap(serveCommand({})),
    flags: ['--config-file', configPath],
    environment: { ...ownLaunch(process.env).environment, ...SLOW_DISK_VARIABLES },
    logPath: join(directory, 'log'),
  };
  let isStopping = false;
  const member = new MemberProcess(spec, ({ code, signal }) => {
    if (isStopping && code === 0) return;
    journal.fault('members', `${host} has ended (${signal ?? code}): ${member.lastLine()}`);
  });
  const restart = async () => {
    journal.note(`the member ${host} restarts`);
    isStopping = true;
    await member.kill('SIGTERM');
    isStopping = false;
    await startMember(member);
  };
  return { member, disk, restart };
}

/** @param {Machine[]} machines */
async function leaderLast(machines) {
  const statuses = await Promise.all(machines.map(({ member }) => member.status(30_000)));
  /** @param {Machine} machine */
  const leads = (machine) => Number(statuses[machines.indexOf(machine)]?.role === 'leader');
  return machines.toSorted((a, b) => leads(a) - leads(b));
}

/**
 * Each line above `info` is a fault.
 *
 * @param {Machine} machine @param {Journal} journal
 */
function checkLog({ member: { spec } }, journal) {
  for (const line of readFileSync(spec.logPath, 'utf8').split('\n').slice(0, -1)) {
    const { time, ...fields } = line.startsWith('{') ? JSON.parse(line) : { time: null, line };
    if (fields.level === 'info') continue;
    const atMs = time === null ? undefined : new Date(time).getTime();
    const text = `${spec.name} ${JSON.stringify(fields)}`;
    journal.fault('members', text, atMs);
  }
}
