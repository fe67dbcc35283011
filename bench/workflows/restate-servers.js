/** Restate on loopback, without telemetry. By default, it syncs its log. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { foreignServer, startMember } from '../harness/clusters.js';

/** @param {string} packages */
export function restateProgram(packages) {
  const name = `restate-server-${process.platform}-${process.arch}`;
  return join(packages, 'node_modules/@restatedev', name, 'bin/restate-server');
}

/**
 * The first URL is for administration, and the others take calls.
 * @param {number} size @param {string} packages
 */
export async function startRestate(size, packages) {
  const directory = newDirectory();
  const addresses = (await findFreePorts(3 * size)).map((port) => `127.0.0.1:${port}`);
  const urls = addresses.map((address) => `http://${address}`);
  /** @param {number} at */
  const listen = (at) => [
    `bind-address = "${addresses[at]}"`,
    `advertised-address = "${urls[at]}"`,
  ];
  const members = Array.from({ length: size }, (_, at) => {
    const file = join(directory, `${at}.toml`);
    const lines = [
      ...[`node-name = "node-${at}"`, `base-dir = ${JSON.stringify(directory)}`],
      ...['listen-mode = "tcp"', ...listen(at), 'disable-telemetry = true', 'log-filter = "warn"'],
      ...[`auto-provision = ${at === 0}`, `default-replication = ${(size >> 1) + 1}`],
      // The default of 24 partitions is slower on few cores.
      'default-num-partitions = 1',
      ...['[metadata-client]', `addresses = ${JSON.stringify(urls.slice(0, size))}`],
      ...['[admin]', 'disable-web-ui = true', ...listen(size + at)],
      ...['[ingress]', ...listen(2 * size + at)],
    ];
    writeFileSync(file, lines.join('\n'));
    const health = `${urls[2 * size + at]}/restate/health`;
    return foreignServer(restateProgram(packages), {
      flags: { 'config-file': file },
      options: { env: { PATH: process.env['PATH'], DO_NOT_TRACK: '1' } },
      logPath: `${file}.log`,
      isReady: async (signal) => (await fetch(health, { signal })).ok,
    });
  });
  await Promise.all(members.map(startMember));
  return { urls: [...urls.slice(size, size + 1), ...urls.slice(2 * size)], members };
}
