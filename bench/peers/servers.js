/** Redis and PostgreSQL, as durable as Quorate: every server syncs each write. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chownSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { foreignServer, startMember } from '../harness/clusters.js';

const HOST = '127.0.0.1';

/** The client must wait for a replica by itself. @param {number} size */
export async function startRedis(size) {
  const ports = await findFreePorts(size);
  const directory = newDirectory();
  const members = [];
  for (const [at, port] of ports.entries()) {
    const dir = join(directory, `${at}`);
    mkdirSync(dir);
    const ask = ['-h', HOST, '-p', `${port}`, 'info', 'replication'];
    const member = foreignServer('redis-server', {
      logPath: `${dir}.log`,
      flags: {
        ...{ bind: HOST, port, dir, appendonly: 'yes', appendfsync: 'always', save: '' },
        'repl-diskless-sync-delay': 0,
        ...(at > 0 && { replicaof: `${HOST} ${ports[0]}` }),
      },
      separatesValues: true,
      isReady: async () =>
        /role:master|link_status:up/.test(`${spawnSync('redis-cli', ask).stdout}`),
    });
    await startMember(member);
    members.push(member);
  }
  return { urls: [`redis://${HOST}:${ports[0]}`], members };
}

/** A commit waits for a majority. @param {number} size */
export async function startPostgres(size) {
  const ports = await findFreePorts(size);
  const cwd = newDirectory();
  // PostgreSQL refuses to run as root.
  const idOf = (/** @type {string} */ flag) => Number(execFileSync('id', [flag, 'nobody']));
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : null;
  if (user !== null) chownSync(cwd, user.uid, user.gid);
  const options = { ...user, cwd, env: { PATH: process.env['PATH'] } };
  const members = [];
  for (const [at, port] of ports.entries()) {
    const data = join(cwd, `${at}`);
    const common = ['--no-sync', '-U', 'postgres', '-D', data];
    const copy = ['-h', HOST, '-p', `${ports[0]}`, '-R', '-c', 'fast'];
    if (at === 0) execFileSync('initdb', [...common, '-A', 'trust', '-E', 'UTF8'], options);
    else execFileSync('pg_basebackup', [...common, ...copy], options);
    const member = foreignServer('postgres', {
      logPath: `${data}.log`,
      flags: {
        ...{ port, listen_addresses: HOST, unix_socket_directories: '' },
        synchronous_standby_names: size > 1 ? `ANY ${size >> 1} (*)` : '',
      },
      options: { ...options, env: { ...options.env, PGDATA: data }, killSignal: 'SIGQUIT' },
      isReady: async () => spawnSync('pg_isready', ['-h', HOST, '-p', `${port}`]).status === 0,
    });
    await startMember(member);
    members.push(member);
  }
  return { urls: [`postgres://postgres@${HOST}:${ports[0]}/postgres`], members };
}
