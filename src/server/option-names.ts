import { adaptedLog, screenOptions } from '../io/index.ts';
import {
  type ClientTlsOptions,
  ConfigError,
  type InitialMember,
  type PeerTlsOptions,
  type ServerOptions,
  type TlsProtocolOptions,
} from './options.ts';

/** The first three may also be given as text, as they come from the environment. */
type Shape = 'list' | 'number' | 'flag' | 'other';

/** All options by name: the compiler refuses a table that lacks one. */
type Shapes<T> = Readonly<Record<keyof T, Shape>>;

const SERVER: Shapes<ServerOptions> = {
  name: 'other',
  dataDir: 'other',
  listenClientUrls: 'list',
  advertiseClientUrls: 'list',
  listenClientHttpUrls: 'list',
  listenMetricsUrls: 'list',
  corsOrigins: 'list',
  hostWhitelist: 'list',
  dashboard: 'flag',
  listenPeerUrls: 'list',
  initialAdvertisePeerUrls: 'list',
  initialCluster: 'other',
  initialClusterState: 'other',
  join: 'list',
  joinAuth: 'other',
  replace: 'other',
  joinAsLearner: 'flag',
  forceNewCluster: 'flag',
  initialClusterToken: 'other',
  initialRootHashFile: 'other',
  strictReconfigCheck: 'flag',
  heartbeatIntervalMs: 'number',
  electionTimeoutMs: 'number',
  requestTimeoutMs: 'number',
  snapshotCount: 'number',
  maxLogBytes: 'number',
  quotaBackendBytes: 'number',
  maxRequestBytes: 'number',
  maxTxnOps: 'number',
  watchProgressNotifyIntervalMs: 'number',
  maxConcurrentStreams: 'number',
  grpcKeepaliveIntervalMs: 'number',
  grpcKeepaliveTimeoutMs: 'number',
  autoCompactionMode: 'other',
  autoCompactionRetention: 'number',
  corruptCheckTimeMs: 'number',
  peerDial: 'other',
  authToken: 'other',
  authTokenTtlMs: 'number',
  bcryptCost: 'number',
  clientTls: 'other',
  peerTls: 'other',
  tlsProtocol: 'other',
  truncateDamagedLog: 'flag',
  signal: 'other',
  auditLog: 'other',
  auditLogLevel: 'other',
  log: 'other',
  io: 'other',
};

const CLIENT_TLS: Shapes<ClientTlsOptions> = {
  certFile: 'other',
  keyFile: 'other',
  auto: 'flag',
  autoValidityDays: 'number',
  clientCertAuth: 'flag',
  trustedCaFile: 'other',
  certOptional: 'flag',
  crlFile: 'other',
  allowedHostnames: 'list',
};

const PEER_TLS: Shapes<PeerTlsOptions> = {
  certFile: 'other',
  keyFile: 'other',
  auto: 'flag',
  clientCertFile: 'other',
  clientKeyFile: 'other',
  trustedCaFile: 'other',
  crlFile: 'other',
  allowedCommonNames: 'list',
  allowedHostnames: 'list',
  skipHostProof: 'flag',
};

const TLS_PROTOCOL: Shapes<TlsProtocolOptions> = {
  cipherSuites: 'list',
  minVersion: 'other',
  maxVersion: 'other',
};

const MEANINGS = new Map([
  ['members', 'initialCluster'],
  ['peers', 'initialCluster'],
  ['tls', 'clientTls'],
]);

/** Without these, a member would form a cluster of its own, store elsewhere, or be unprotected. */
const RISKY_IN_SERVER = new RegExp(
  '^(members|peers|nodes|cluster|initial cluster|join|auth|data ?dir\\w*)$|' +
    '\\b(tls|ssl|cert|quota|root|whitelist)\\b',
);
const RISKY_IN_TLS = /\b(ca|crl|allowed|request cert|reject|ciphers?|version)\b/;
const RISKY_IN_CLIENT_TLS = new RegExp(`${RISKY_IN_TLS.source}|\\bauth\\b`);

/**
 * The options as they were meant. Harmless unknown options only cause a warning, so programs that
 * pass one keep running.
 * @throws ConfigError for a value of the wrong shape, or a risky unknown option.
 */
export function meantOptions(given: ServerOptions): ServerOptions {
  const options = shaped('startServer', given, SERVER, RISKY_IN_SERVER);
  const { dataDir, initialCluster, clientTls, peerTls, tlsProtocol } = options;
  if (dataDir != null && typeof dataDir !== 'string' && dataDir.memory !== true) {
    throw wrongShape('startServer: dataDir', 'a path as a string, or { memory: true }');
  }
  const isMember = (member: InitialMember): boolean => Array.isArray(member?.peerUrls);
  if (
    initialCluster != null &&
    !(Array.isArray(initialCluster) && initialCluster.every(isMember))
  ) {
    throw wrongShape('startServer: initialCluster', "[{ name, peerUrls: ['http://HOST:PORT'] }]");
  }
  return {
    ...options,
    ...(options.log && { log: adaptedLog(options.log) }),
    ...(clientTls && {
      clientTls: shaped('startServer, clientTls', clientTls, CLIENT_TLS, RISKY_IN_CLIENT_TLS),
    }),
    ...(peerTls && { peerTls: shaped('startServer, peerTls', peerTls, PEER_TLS, RISKY_IN_TLS) }),
    ...(tlsProtocol && {
      tlsProtocol: shaped('startServer, tlsProtocol', tlsProtocol, TLS_PROTOCOL, RISKY_IN_TLS),
    }),
  };
}

function shaped<T extends object>(what: string, given: T, shapes: Shapes<T>, risky: RegExp): T {
  if (typeof given !== 'object' || given === null) throw wrongShape(what, 'an object of options');
  const refusal = screenOptions(what, given, shapes, { meanings: MEANINGS, risky });
  if (refusal !== null) throw new ConfigError(refusal);
  const entries = Object.entries<Shape>(shapes).flatMap(([name, shape]) => {
    const value: unknown = Reflect.get(given, name);
    if (value === undefined) return [];
    return [[name, value === null ? value : inShape(`${what}: ${name}`, value, shape)]];
  });
  return Object.fromEntries(entries);
}

function inShape(what: string, value: unknown, shape: Shape): unknown {
  switch (shape) {
    case 'list':
      if (typeof value === 'string') return itemsOf(value);
      if (Array.isArray(value) && value.every((item) => typeof item === 'string')) return value;
      throw wrongShape(what, 'a list of strings, or one string with commas');
    case 'number':
      if (typeof value === 'number') return value;
      if (typeof value === 'string' && /^-?\d+$/.test(value)) return Number(value);
      throw wrongShape(what, 'a number without a unit');
    case 'flag':
      if (typeof value !== 'string') return value;
      if (/^(true|1|false|0|)$/i.test(value)) return /^(true|1)$/i.test(value);
      throw wrongShape(what, 'true or false');
    case 'other':
      return value;
  }
}

/** A URL with a login stays whole, so that its refusal can hide a password with a comma. */
function itemsOf(text: string): string[] {
  return text.includes('@') ? [text] : text.split(/[,\s]+/).filter((item) => item !== '');
}

/** Does not show the value, because it may hold a secret. */
function wrongShape(what: string, wanted: string): ConfigError {
  return new ConfigError(`${what}: expected ${wanted}`);
}
