/**
 * Every flag of etcd 3.4 to 3.6, so that a unit file, an environment or a configuration file that
 * was written for etcd starts a member here.
 *
 * - `taken`: Quorate has the flag too (serve-flags.ts).
 * - `met`: accepted silently, because it always holds here or concerns a missing feature.
 * - `ignored`: tuning that has no meaning here. It causes a warning.
 * - `fixed`: any value but etcd's default is an error. Ignoring it would change who may read the
 *   data, how durable it is, or which cluster this is.
 */
export type EtcdVerdict = 'taken' | 'met' | 'ignored' | 'fixed';

/** How etcd reads the value; `urls` and `list` are separated by commas. */
export type EtcdKind = 'text' | 'boolean' | 'number' | 'duration' | 'list' | 'urls';

export interface EtcdFlag {
  readonly verdict: EtcdVerdict;
  readonly kind: EtcdKind;
  /** etcd's default, and that of other versions if it differs; an empty text: none. */
  readonly defaults: readonly string[];
  /** Advice for a user who sets another value. */
  readonly advice?: string;
  /** The flag defines the members at the first start, and is ignored once there is data. */
  readonly founds?: boolean;
}

const taken = (kind: EtcdKind, ...defaults: string[]): EtcdFlag => ({
  verdict: 'taken',
  kind,
  defaults,
});
const met = (kind: EtcdKind, ...defaults: string[]): EtcdFlag => ({
  verdict: 'met',
  kind,
  defaults,
});
const ignored = (kind: EtcdKind, ...defaults: string[]): EtcdFlag => ({
  verdict: 'ignored',
  kind,
  defaults,
});
const fixed = (kind: EtcdKind, value: string, advice: string): EtcdFlag => ({
  verdict: 'fixed',
  kind,
  defaults: [value],
  advice,
});

const founding = (kind: EtcdKind): EtcdFlag => ({
  ...fixed(kind, '', 'list the members in --initial-cluster, or name a domain in --discovery-srv'),
  founds: true,
});

const CLIENTS_URL = 'http://localhost:2379';
const PEERS_URL = 'http://localhost:2380';

const FLAGS: Readonly<Record<string, EtcdFlag>> = {
  // ── who and where ───────────────────────────────────────────────────────────────────────────
  name: taken('text', 'default'),
  'data-dir': taken('text', ''),
  'wal-dir': {
    ...ignored('text', ''),
    advice: 'the log lies in --data-dir: put that on the faster disk',
  },
  'config-file': taken('text', ''),
  'listen-client-urls': taken('urls', CLIENTS_URL),
  'advertise-client-urls': taken('urls', CLIENTS_URL),
  'listen-peer-urls': taken('urls', PEERS_URL),
  'initial-advertise-peer-urls': taken('urls', PEERS_URL),
  'listen-metrics-urls': taken('urls', ''),
  'listen-client-http-urls': taken('urls', ''),
  'initial-cluster': taken('text', `default=${PEERS_URL}`, ''),
  'initial-cluster-token': taken('text', 'etcd-cluster'),
  'initial-cluster-state': taken('text', 'new'),
  'force-new-cluster': taken('boolean', 'false'),
  discovery: founding('text'),
  'discovery-srv': taken('text', ''),
  'discovery-srv-name': taken('text', ''),
  'discovery-endpoints': founding('list'),
  'discovery-token': founding('text'),
  'discovery-proxy': ignored('text', ''),
  'discovery-fallback': ignored('text', 'proxy', 'exit'),
  'discovery-dial-timeout': ignored('duration', '2s'),
  'discovery-request-timeout': ignored('duration', '5s'),
  'discovery-keepalive-time': ignored('duration', '2s'),
  'discovery-keepalive-timeout': ignored('duration', '6s'),
  'discovery-insecure-transport': ignored('boolean', 'true'),
  'discovery-insecure-skip-tls-verify': ignored('boolean', 'false'),
  'discovery-cert': ignored('text', ''),
  'discovery-key': ignored('text', ''),
  'discovery-cacert': ignored('text', ''),
  'discovery-user': ignored('text', ''),
  'discovery-password': ignored('text', ''),
  proxy: fixed('text', 'off', 'clients reach the members directly'),
  'proxy-failure-wait': ignored('number', '5000'),
  'proxy-refresh-interval': ignored('number', '30000'),
  'proxy-dial-timeout': ignored('number', '1000'),
  'proxy-write-timeout': ignored('number', '5000'),
  'proxy-read-timeout': ignored('number', '0'),

  // ── who may read ────────────────────────────────────────────────────────────────────────────
  'cert-file': taken('text', ''),
  'key-file': taken('text', ''),
  'trusted-ca-file': taken('text', ''),
  'client-cert-auth': taken('boolean', 'false'),
  'auto-tls': taken('boolean', 'false'),
  'peer-cert-file': taken('text', ''),
  'peer-key-file': taken('text', ''),
  'peer-trusted-ca-file': taken('text', ''),
  'peer-client-cert-auth': taken('boolean', 'false'),
  'peer-auto-tls': taken('boolean', 'false'),
  // Certificates between etcd's gateway and its server, which are one process here.
  'client-cert-file': met('text', ''),
  'client-key-file': met('text', ''),
  'peer-client-cert-file': taken('text', ''),
  'peer-client-key-file': taken('text', ''),
  // Only a configuration file of etcd has it.
  'client-cert-allowed-cn': fixed('list', '', 'use allowed-hostname'),
  'client-cert-allowed-hostname': taken('list', ''),
  'peer-cert-allowed-hostname': taken('list', ''),
  'peer-cert-allowed-cn': taken('list', ''),
  'client-crl-file': taken('text', ''),
  'peer-crl-file': taken('text', ''),
  'peer-skip-client-san-verification': taken('boolean', 'false'),
  'cipher-suites': taken('list', ''),
  'tls-min-version': taken('text', 'TLS1.2'),
  'tls-max-version': taken('text', ''),
  'self-signed-cert-validity': taken('number', '1'),
  cors: taken('urls', '*'),
  'host-whitelist': taken('urls', '*'),
  'auth-token': taken('text', 'simple'),
  'auth-token-ttl': taken('number', '300'),
  'bcrypt-cost': taken('number', '10'),
  'enable-grpc-gateway': fixed('boolean', 'true', 'the JSON gateway cannot be turned off'),

  // ── bounds and times ────────────────────────────────────────────────────────────────────────
  'heartbeat-interval': taken('number', '100'),
  'election-timeout': taken('number', '1000'),
  'snapshot-count': taken('number', '100000', '10000'),
  'quota-backend-bytes': taken('number', '0'),
  'max-txn-ops': taken('number', '128'),
  'max-request-bytes': taken('number', '1572864'),
  'max-concurrent-streams': taken('number', '4294967295'),
  // Clients may ask twenty times a second whether the member is there.
  'grpc-keepalive-min-time': met('duration', '5s'),
  'grpc-keepalive-interval': taken('duration', '2h'),
  'grpc-keepalive-timeout': taken('duration', '20s'),
  'watch-progress-notify-interval': taken('duration', '10m'),
  'auto-compaction-mode': taken('text', 'periodic'),
  'auto-compaction-retention': taken('text', '0'),
  'corrupt-check-time': taken('duration', '0s'),
  // Members compare their states every second, and when they start.
  'initial-corrupt-check': met('boolean', 'false'),
  'compact-hash-check-enabled': met('boolean', 'false'),
  'compact-hash-check-time': met('duration', '1m'),
  'strict-reconfig-check': taken('boolean', 'true'),
  'max-learners': { ...ignored('number', '1'), advice: 'a cluster has one learner at most' },
  'feature-gates': taken('text', ''),

  // ── what it says ────────────────────────────────────────────────────────────────────────────
  'log-level': taken('text', 'info'),
  'log-format': taken('text', 'json'),
  'log-outputs': taken('list', 'default'),
  // All metrics are always on.
  metrics: met('text', 'basic', 'extensive'),
  logger: ignored('text', 'zap', 'capnslog'),
  'log-output': ignored('list', 'default'),
  'log-package-levels': ignored('text', ''),
  debug: ignored('boolean', 'false'),
  'enable-log-rotation': ignored('boolean', 'false'),
  'log-rotation-config-json': ignored('text', ''),
  'enable-pprof': ignored('boolean', 'false'),
  'enable-distributed-tracing': ignored('boolean', 'false'),
  'distributed-tracing-address': ignored('text', 'localhost:4317'),
  'distributed-tracing-service-name': ignored('text', 'etcd'),
  'distributed-tracing-instance-id': ignored('text', ''),
  'distributed-tracing-sampling-rate': ignored('number', '0'),
  'warning-apply-duration': ignored('duration', '100ms'),
  'warning-unary-request-duration': ignored('duration', '300ms'),

  // ── how etcd is built ───────────────────────────────────────────────────────────────────────
  'max-snapshots': ignored('number', '5'),
  'max-wals': ignored('number', '5'),
  'pre-vote': ignored('boolean', 'true', 'false'),
  'initial-election-tick-advance': ignored('boolean', 'true'),
  'unsafe-no-fsync': ignored('boolean', 'false'),
  'backend-batch-interval': ignored('duration', '0', '0s'),
  'backend-batch-limit': ignored('number', '0'),
  'backend-bbolt-freelist-type': ignored('text', ''),
  'raft-read-timeout': ignored('duration', '5s'),
  'raft-write-timeout': ignored('duration', '5s'),
  'socket-reuse-port': ignored('boolean', 'false'),
  'socket-reuse-address': ignored('boolean', 'false'),
  'v2-deprecation': ignored('text', 'not-yet', 'write-only'),
  'enable-v2': ignored('boolean', 'false'),
  'enable-v2v3': ignored('text', ''),
  'next-cluster-version-compatible': ignored('boolean', 'false'),
  'downgrade-check-time': ignored('duration', '5s'),
  'compaction-batch-limit': ignored('number', '1000'),
  'compaction-sleep-interval': ignored('duration', '10ms'),
  'snapshot-catchup-entries': ignored('number', '5000'),
  'memory-mlock': ignored('boolean', 'false'),
  'bootstrap-defrag-threshold-megabytes': ignored('number', '0'),
  'enable-lease-checkpoint': ignored('boolean', 'false'),
  'enable-lease-checkpoint-persist': ignored('boolean', 'false'),
  'stop-grpc-service-on-defrag': ignored('boolean', 'false'),
  'txn-mode-write-with-shared-buffer': ignored('boolean', 'true'),

  // ── of etcd 2, without an effect there too ──────────────────────────────────────────────────
  ...Object.fromEntries(
    [
      'cluster-active-size cluster-remove-delay cluster-sync-interval config force',
      'max-result-buffer max-retry-attempts peer-heartbeat-interval peer-election-timeout',
      'retry-interval snapshot v vv',
    ].flatMap((names) => names.split(' ').map((name) => [name, ignored('text', '')])),
  ),
};

/** All of them by name, without dashes and without `experimental-`. */
export const ETCD_FLAGS: ReadonlyMap<string, EtcdFlag> = new Map(Object.entries(FLAGS));

/**
 * Flags that some etcd version calls `experimental-…`. A `taken` flag has that name as its alias
 * (serve-flags.ts).
 */
export const EXPERIMENTAL: ReadonlySet<string> = new Set([
  'max-learners',
  'initial-corrupt-check',
  'compact-hash-check-enabled',
  'compact-hash-check-time',
  'backend-bbolt-freelist-type',
  'enable-v2v3',
  'compaction-batch-limit',
  'compaction-sleep-interval',
  'warning-apply-duration',
  'warning-unary-request-duration',
  'snapshot-catchup-entries',
  'downgrade-check-time',
  'memory-mlock',
  'bootstrap-defrag-threshold-megabytes',
  'enable-distributed-tracing',
  'distributed-tracing-address',
  'distributed-tracing-service-name',
  'distributed-tracing-instance-id',
  'distributed-tracing-sampling-rate',
  'enable-lease-checkpoint',
  'enable-lease-checkpoint-persist',
  'stop-grpc-service-on-defrag',
  'txn-mode-write-with-shared-buffer',
]);

/** Whether a value equals etcd's default. */
export function isDefault({ kind, defaults }: EtcdFlag, text: string): boolean {
  const same = (value: string): boolean => plain(kind, value) === plain(kind, text);
  return defaults.some(same) || (text === '' && (kind === 'urls' || kind === 'list'));
}

/** One spelling for each value. */
function plain(kind: EtcdKind, text: string): string {
  switch (kind) {
    case 'boolean':
      return text
        .toLowerCase()
        .replace(/^(1|t)$/, 'true')
        .replace(/^(0|f)$/, 'false');
    case 'number':
      return text === '' ? '' : String(Number(text));
    default:
      return text.replace(/[\s,]+$/, '').trim();
  }
}
