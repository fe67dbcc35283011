import type { ServerOptions } from '../server/index.ts';
import { parseDurationMs } from './duration.ts';
import { usageError } from './exit.ts';
import { passwordIn } from './password-input.ts';
import type { ServeSettings } from './serve-flags.ts';

const HOUR_MS = 3_600_000;
/** A year. */
const RETENTION_MAX_MS = 366 * 24 * HOUR_MS;

/** The flags as `startServer` takes them; what was not set keeps the server's default. */
export function serverOptions(settings: ServeSettings): ServerOptions {
  const options = {
    name: settings.name,
    dataDir: settings['data-dir'],
    listenClientUrls: settings['listen-client-urls'],
    advertiseClientUrls: settings['advertise-client-urls'],
    listenClientHttpUrls: settings['listen-client-http-urls'],
    listenMetricsUrls: settings['listen-metrics-urls'],
    corsOrigins: settings.cors,
    hostWhitelist: settings['host-whitelist'],
    dashboard: settings.dashboard,
    listenPeerUrls: settings['listen-peer-urls'],
    initialAdvertisePeerUrls: settings['initial-advertise-peer-urls'],
    initialCluster: settings['initial-cluster'],
    initialClusterState: settings['initial-cluster-state'],
    initialClusterToken: settings['initial-cluster-token'],
    initialRootHashFile: settings['initial-root-hash-file'],
    join: settings.join,
    joinAuth: joinAuthOf(settings),
    replace: settings.replace,
    joinAsLearner: settings.learner,
    forceNewCluster: settings['force-new-cluster'],
    strictReconfigCheck: settings['strict-reconfig-check'],
    heartbeatIntervalMs: settings['heartbeat-interval'],
    electionTimeoutMs: settings['election-timeout'],
    requestTimeoutMs: settings['request-timeout'],
    // etcd takes 0 for its default.
    snapshotCount: settings['snapshot-count'] || undefined,
    maxLogBytes: settings['max-log-bytes'],
    quotaBackendBytes: settings['quota-backend-bytes'],
    maxRequestBytes: settings['max-request-bytes'],
    maxTxnOps: settings['max-txn-ops'],
    watchProgressNotifyIntervalMs: settings['watch-progress-notify-interval'],
    maxConcurrentStreams: settings['max-concurrent-streams'],
    grpcKeepaliveIntervalMs: settings['grpc-keepalive-interval'],
    grpcKeepaliveTimeoutMs: settings['grpc-keepalive-timeout'],
    autoCompactionMode: settings['auto-compaction-mode'],
    autoCompactionRetention: retentionOf(settings),
    corruptCheckTimeMs: settings['corrupt-check-time'],
    auditLog: settings['audit-log'],
    auditLogLevel: settings['audit-log-level'],
    truncateDamagedLog: settings['truncate-damaged-log'],
    peerDial: settings['peer-dial'],
    authToken: settings['auth-token'],
    // etcd takes 0 for its default.
    authTokenTtlMs: 1_000 * (settings['auth-token-ttl'] ?? 0) || undefined,
    bcryptCost: settings['bcrypt-cost'],
    ...tlsOptions(settings),
  };
  return onlyGiven(options) ?? {};
}

/** The password is read when it is needed: once, and not at later starts. */
function joinAuthOf(settings: ServeSettings): ServerOptions['joinAuth'] {
  const { 'join-user': user, 'join-password-file': path } = settings;
  if (user === undefined && path === undefined) return undefined;
  if (user === undefined) throw usageError('--join-password-file: name the user, too: --join-user');
  if (path === undefined)
    throw usageError('--join-user: its password is missing: --join-password-file');
  const source = '--join-password-file';
  return { user, password: () => passwordIn({ path, source }) };
}

function tlsOptions(settings: ServeSettings): Record<string, object | undefined> {
  const years = settings['self-signed-cert-validity'];
  const client = {
    certFile: settings['cert-file'],
    keyFile: settings['key-file'],
    auto: settings['auto-tls'],
    autoValidityDays: years === undefined ? undefined : 365 * years,
    clientCertAuth: settings['client-cert-auth'],
    trustedCaFile: settings['trusted-ca-file'],
    certOptional: settings['client-cert-optional'],
    crlFile: settings['client-crl-file'],
    allowedHostnames: settings['client-cert-allowed-hostname'],
  };
  const peer = {
    certFile: settings['peer-cert-file'],
    keyFile: settings['peer-key-file'],
    auto: settings['peer-auto-tls'],
    clientCertFile: settings['peer-client-cert-file'],
    clientKeyFile: settings['peer-client-key-file'],
    trustedCaFile: settings['peer-trusted-ca-file'],
    crlFile: settings['peer-crl-file'],
    allowedCommonNames: settings['peer-cert-allowed-cn'],
    allowedHostnames: settings['peer-cert-allowed-hostname'],
    skipHostProof: settings['peer-skip-client-san-verification'],
  };
  const protocol = {
    cipherSuites: settings['cipher-suites'],
    minVersion: settings['tls-min-version'],
    maxVersion: settings['tls-max-version'],
  };
  return {
    clientTls: onlyGiven(client),
    peerTls: onlyGiven(peer),
    tlsProtocol: onlyGiven(protocol),
  };
}

/** Without the undefined ones; undefined when nothing is left. */
function onlyGiven(values: Readonly<Record<string, unknown>>): object | undefined {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  return given.length === 0 ? undefined : Object.fromEntries(given);
}

/** As etcd reads it: a bare number means hours in mode `periodic`, revisions in mode `revision`. */
function retentionOf(settings: ServeSettings): number | undefined {
  const text = settings['auto-compaction-retention'];
  if (text === undefined) return undefined;
  const periodic = settings['auto-compaction-mode'] !== 'revision';
  if (/^\d{1,15}$/.test(text)) return Number(text) * (periodic ? HOUR_MS : 1);
  const durationMs = periodic ? parseDurationMs(text, RETENTION_MAX_MS) : null;
  if (durationMs !== null) return durationMs;
  const right = periodic ? 'a number of hours or a duration such as 30m' : 'a number of revisions';
  throw usageError(`--auto-compaction-retention: '${text}' is not ${right}`);
}
