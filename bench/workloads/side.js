/** Three members of one store, with a driver of their own. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { findFreePorts, ownLaunch } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { closeCluster, foreignServer, runCluster, serveCommand } from '../harness/clusters.js';
import { UsageError } from '../harness/options.js';

/**
 * @typedef {{ name: string, dist: string | null }} Build `dist` is null for etcd.
 * @typedef {{ ops: number, p50?: number, p99?: number, putP99?: number, leader?: string,
 *   fileBytes?: number }} DriverAnswer
 * @typedef {Awaited<ReturnType<typeof openSide>>} Side
 */

/** @type {string | null} */
let driver = null;

function compileDriver() {
  const program = join(newDirectory(), 'driver');
  const sources = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.go'));
  const env = { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' };
  try {
    execFileSync('go', ['build', '-o', program, ...sources], { cwd: import.meta.dirname, env });
  } catch (cause) {
    throw new UsageError('install golang-go and golang-etcd-server-dev for the driver', { cause });
  }
  return program;
}

/** One certificate serves all members and is their CA. @param {string} directory */
function makeCertificate(directory) {
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=member';
  const rest = ['-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert];
  execFileSync('openssl', [...request.split(' '), ...rest], { stdio: 'pipe' });
  const ofPeers = { 'peer-cert-file': cert, 'peer-key-file': key, 'peer-trusted-ca-file': cert };
  return { 'cert-file': cert, 'key-file': key, ...ofPeers };
}

/** @param {string} url */
async function isListening(url) {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  await once(socket, 'connect');
  socket.destroy();
  return true;
}

/** Both stores get the same flags. @param {Build} build @param {boolean} hasTls */
export async function openSide({ dist }, hasTls) {
  driver ??= compileDriver();
  const directory = newDirectory();
  const tls = hasTls ? makeCertificate(directory) : null;
  const all = (await findFreePorts(6)).map((port) => `http${tls ? 's' : ''}://127.0.0.1:${port}`);
  const [urls, peers] = [all.slice(0, 3), all.slice(3)];
  const [program = '', ...words] = dist === null ? ['etcd'] : serveCommand({ dist });
  const env = { PATH: process.env['PATH'], ...(dist && ownLaunch(process.env).environment) };
  const members = urls.map((url, at) =>
    foreignServer(program, {
      words,
      options: { env },
      logPath: join(directory, `m${at + 1}.log`),
      isReady: () => isListening(url),
      flags: {
        name: `m${at + 1}`,
        'data-dir': join(directory, `m${at + 1}`),
        'listen-client-urls': url,
        'advertise-client-urls': url,
        'listen-peer-urls': peers[at],
        'initial-advertise-peer-urls': peers[at],
        'initial-cluster': peers.map((peer, i) => `m${i + 1}=${peer}`).join(','),
        'election-timeout': 2_000,
        'log-level': dist === null ? 'error' : 'info',
        ...(dist && { 'request-timeout': '30s' }),
        ...tls,
      },
    }),
  );
  const store = dist === null ? 'etcd' : 'quorate';
  const cluster = await runCluster({ store, dist: dist ?? '', directory, urls, members });
  const args = [urls.join(), ...(tls ? [tls['cert-file']] : [])];
  const logs = () => urls.map((_, at) => readFileSync(join(directory, `m${at + 1}.log`), 'utf8'));
  const { ask, stop } = startDriver(driver, args, () =>
    [`The logs of ${store} end with:`, ...logs().map((log) => log.slice(-1_000))].join('\n'),
  );
  const { leader } = await ask(null);
  await ask('prepare warm');
  await ask('run');
  return {
    cluster,
    ask,
    followerAt: urls.findIndex((url) => url !== leader),
    /** Time after a write within which the store has begun and ended its flush. */
    flushMs: dist === null ? 150 : 900,
    close: () => stop().then(() => closeCluster(cluster)),
  };
}

/** @param {string} program @param {string[]} args @param {() => string} describeMembers */
function startDriver(program, args, describeMembers) {
  const child = spawn(program, args, { stdio: 'pipe' });
  const exited = once(child, 'exit');
  let said = '';
  child.stderr.on('data', (chunk) => {
    said = `${said}${chunk}`.slice(-2_000);
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    /** @param {string | null} line Null only reads. @returns {Promise<DriverAnswer>} */
    async ask(line) {
      if (line !== null) child.stdin.write(`${line}\n`);
      const { value } = await lines.next();
      if (value !== undefined) return JSON.parse(value);
      throw new Error(`the driver has failed at '${line}': ${said}\n${describeMembers()}`);
    },
    async stop() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}
