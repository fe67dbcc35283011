/** Starts three members of Quorate or of etcd on loopback, with the same controls for both. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const WAIT_SECONDS_MAX = 90;

/**
 * @typedef {object} Cluster
 * @property {string[]} urls Client URLs. `at` is an index into them.
 * @property {number[]} pids
 * @property {(at: number) => Promise<void>} kill Sends SIGKILL and waits for the exit.
 * @property {(at: number) => Promise<void>} restart Resolves when the member knows a leader.
 * @property {() => Promise<unknown>} close
 */

/** @param {string} program */
export function isInstalled(program) {
  return spawnSync(program, ['--version'], { stdio: 'ignore' }).error === undefined;
}

/** Imports a folder of a build. @param {string} dist @param {string} folder */
export function importFrom(dist, folder) {
  return import(pathToFileURL(join(dist, folder, 'index.js')).href);
}

/**
 * @param {string} directory @param {string} dist @param {string[]} flags for node
 * @returns {Promise<Cluster>}
 */
export async function startQuorate(directory, dist, flags = []) {
  const { ProcessCluster } = await importFrom(dist, 'cli/cluster');
  const cluster = await ProcessCluster.start({
    command: [process.execPath, ...flags, join(dist, 'cli/main.js'), 'serve'],
    directory: join(directory, 'quorate'),
  });
  const members = [...cluster.members.values()];
  const pids = members.map(({ pid }) => pid);
  const restart = async (at) => {
    await members[at].start();
    pids[at] = members[at].pid;
    await members[at].ready();
  };
  const kill = (at) => members[at].kill();
  return { urls: cluster.endpoints, pids, kill, restart, close: () => cluster.close() };
}

/** @param {string} directory @param {string} dist @returns {Promise<Cluster>} */
export async function startEtcd(directory, dist) {
  const { findFreePorts } = await importFrom(dist, 'cli/cluster');
  const all = (await findFreePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const [urls, peers] = [all.slice(0, 3), all.slice(3)];
  const members = [];
  const pids = [];
  const start = async (at) => {
    members[at] = startProgram('etcd', join(directory, `e${at}.log`), {
      name: `e${at}`,
      'data-dir': join(directory, `e${at}`),
      'listen-client-urls': urls[at],
      'advertise-client-urls': urls[at],
      'listen-peer-urls': peers[at],
      'initial-advertise-peer-urls': peers[at],
      'initial-cluster': peers.map((peer, i) => `e${i}=${peer}`).join(','),
      'quota-backend-bytes': 8 * 1024 ** 3,
      logger: 'zap', // The default logger of etcd 3.4 ignores the level.
      'log-level': 'error',
    });
    pids[at] = members[at].pid;
    await members[at].ready(async (signal) => (await fetch(`${urls[at]}/health`, { signal })).ok);
  };
  const close = () => Promise.all(members.map((member) => member.kill()));
  try {
    await Promise.all(urls.map((_, at) => start(at)));
  } catch (error) {
    await close();
    throw error;
  }
  return { urls, pids, kill: (at) => members[at].kill(), restart: start, close };
}

/**
 * Starts a server that is not ours.
 * @param {string} program @param {string} logPath @param {Record<string, string | number>} flags
 */
export function startProgram(program, logPath, flags) {
  const log = openSync(logPath, 'a');
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  // Inherited variables could name a proxy or another cluster.
  const env = { PATH: process.env.PATH };
  const child = spawn(program, args, { stdio: ['ignore', log, log], env });
  closeSync(log);
  const exited = once(child, 'exit');
  return {
    pid: child.pid,
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
    /** Repeats `probe` until it is true. @param {(signal: AbortSignal) => Promise<boolean>} probe */
    async ready(probe) {
      const signal = AbortSignal.timeout(WAIT_SECONDS_MAX * 1_000);
      for (;;) {
        const [{ value, reason }] = await Promise.allSettled([probe(signal)]);
        if (value) return;
        if (signal.aborted || child.exitCode !== null || child.signalCode !== null) {
          const how = signal.aborted ? `is not ready after ${WAIT_SECONDS_MAX} s` : 'has exited';
          const tail = readFileSync(logPath, 'utf8').slice(-2_000);
          throw new Error(`${program} ${how}. Its log ends with:\n${tail}`, { cause: reason });
        }
        await sleep(100);
      }
    },
  };
}

/**
 * Calls the JSON gateway, which both systems have.
 * @param {string} url @param {string} path @param {{ body?: object, token?: string }} request
 */
export async function post(url, path, { body = {}, token }) {
  const answer = await fetch(`${url}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: token === undefined ? {} : { authorization: token },
  });
  if (!answer.ok) throw new Error(`${answer.url} said ${answer.status}: ${await answer.text()}`);
  return answer.json();
}

/**
 * Returns the leader's URL. It waits during an election.
 * @param {{ urls: string[], token?: string }} cluster @returns {Promise<string>}
 */
export async function leaderOf({ urls, token }) {
  const endMs = performance.now() + WAIT_SECONDS_MAX * 1_000;
  while (performance.now() < endMs) {
    for (const url of urls) {
      const { header, leader } = await post(url, 'maintenance/status', { token });
      if (header.member_id === leader) return url;
    }
    await sleep(100);
  }
  throw new Error(`${urls.join(', ')} have no leader after ${WAIT_SECONDS_MAX} s`);
}

/** @param {string} url @param {string} [token] */
export async function revisionOf(url, token) {
  return Number((await post(url, 'maintenance/status', { token })).header.revision);
}
