import { systemDisk } from '../io/index.ts';
import { readConfig, resolveConfig } from './config.ts';
import { resolveTls } from './doors/tls.ts';
import { ConfigError, type ServerOptions } from './options.ts';
import { parseUrl } from './url.ts';

type OptionName = keyof ServerOptions;

/** Groups of options that are checked together. The rest describe the member and its ports. */
const PARTS: readonly (readonly OptionName[])[] = [
  ['heartbeatIntervalMs', 'electionTimeoutMs'],
  ['requestTimeoutMs'],
  ['snapshotCount'],
  ['maxLogBytes'],
  ['quotaBackendBytes'],
  ['corruptCheckTimeMs'],
  ['autoCompactionMode', 'autoCompactionRetention'],
  ['authToken'],
  ['authTokenTtlMs'],
  ['bcryptCost'],
];

/**
 * Lists the independent errors for which `startServer` would refuse these options. Reads the data
 * directory, which decides which options apply, and changes nothing.
 */
export async function checkOptions(options: ServerOptions): Promise<readonly ConfigError[]> {
  const errors = PARTS.map((part) => errorOf(() => resolveConfig(pick(options, part))));
  const names = Object.keys(options) as OptionName[];
  const member = pick(
    options,
    names.filter((name) => !PARTS.flat().includes(name)),
  );
  try {
    resolveTls(member, await readConfig(member, systemDisk));
  } catch (error) {
    // Other problems with the directory are reported at the start.
    if (error instanceof ConfigError) errors.push(error, ...urlErrors(options));
  }
  const byText = new Map(errors.flatMap((error) => (error ? [[error.message, error]] : [])));
  return [...byText.values()];
}

function errorOf(check: () => void): ConfigError | null {
  try {
    check();
    return null;
  } catch (error) {
    if (error instanceof ConfigError) return error;
    throw error;
  }
}

function pick(options: ServerOptions, names: readonly OptionName[]): ServerOptions {
  return Object.fromEntries(names.map((name) => [name, options[name]]));
}

function urlErrors(options: ServerOptions): (ConfigError | null)[] {
  const lists = {
    '--listen-client-urls': options.listenClientUrls,
    '--advertise-client-urls': options.advertiseClientUrls,
    '--listen-client-http-urls': options.listenClientHttpUrls,
    '--listen-metrics-urls': options.listenMetricsUrls,
    '--listen-peer-urls': options.listenPeerUrls,
    '--initial-advertise-peer-urls': options.initialAdvertisePeerUrls,
    '--initial-cluster': options.initialCluster?.flatMap(({ peerUrls }) => peerUrls),
  };
  return Object.entries(lists).flatMap(([option, urls = []]) =>
    urls.map((url) => errorOf(() => parseUrl(option, url))),
  );
}
