import { API_LIMITS } from '../api/index.ts';
import { parseAuthToken } from './auth-token.ts';
import { gatesWithoutMeaning, parseGates } from './feature-gates.ts';
import type { LogFormat, LogLevel } from './log.ts';
import {
  count,
  countFromOne,
  milliseconds,
  oneOf,
  parseBoolean,
  parseDials,
  parseDirectory,
  parseDomain,
  parseDuration,
  parseFile,
  parseInterval,
  parseList,
  parseMembers,
  quota,
} from './serve-values.ts';

/** One flag of `quorate serve`: its words for the help, and how its text becomes a value. */
export interface ServeFlag<T> {
  /** Placeholder of the value in the help. */
  readonly argument: string;
  readonly help: string;
  /** Several uses add up: their texts are joined with commas. */
  readonly repeatable?: boolean;
  /** Given without a value it means `true`. */
  readonly boolean?: boolean;
  /** etcd's name for the flag, if it differs. */
  readonly alias?: string;
  /** Left out of the help: for the machinery that starts clusters. */
  readonly hidden?: boolean;
  /** @throws Error whose message says what is wrong with the text and what is right. */
  readonly parse: (text: string) => T;
  /** The warning for a value that is accepted but only partly effective. */
  note?(value: T): string | null;
}

/** Every flag by its name without the dashes; names and units follow etcd where it has the flag. */
export const SERVE_FLAGS = {
  name: {
    argument: 'NAME',
    help: "this member's name, unique in the cluster (default: default)",
    parse: (text: string) => text,
  },
  'data-dir': {
    argument: 'DIR',
    help: 'where everything durable lives (default: NAME.quorate)',
    parse: parseDirectory,
  },
  'config-file': {
    argument: 'FILE',
    help: "settings in etcd's YAML; etcd's flags and variables are then ignored",
    parse: parseFile,
  },
  'listen-client-urls': {
    argument: 'URLS',
    help: 'where clients are served (default: http://localhost:2379)',
    parse: parseList,
  },
  'advertise-client-urls': {
    argument: 'URLS',
    help: 'how clients reach this member (default: the listen URLs)',
    parse: parseList,
  },
  'listen-metrics-urls': {
    argument: 'URLS',
    help: 'where /metrics, /health, /livez and /readyz are served besides (default: none)',
    parse: parseList,
  },
  'listen-client-http-urls': {
    argument: 'URLS',
    help: 'more client addresses, not advertised (default: none)',
    parse: parseList,
  },
  cors: {
    argument: 'ORIGINS',
    help: 'sites whose pages may call this member, or * for all (default: none)',
    parse: parseList,
  },
  'host-whitelist': {
    argument: 'NAMES',
    help: 'host names for which plain HTTP/1.1 is answered (default: *, all)',
    parse: parseList,
  },
  dashboard: {
    argument: 'BOOL',
    help: 'serve the dashboard at / of the client ports (default: true)',
    boolean: true,
    parse: parseBoolean,
  },
  'listen-peer-urls': {
    argument: 'URLS',
    help: 'where other members are served (default: http://localhost:2380)',
    parse: parseList,
  },
  'initial-advertise-peer-urls': {
    argument: 'URLS',
    help: 'how other members reach this one (default: the listen URLs)',
    parse: parseList,
  },
  'initial-cluster': {
    argument: 'NAME=URL,...',
    help: 'all members at the first start, the same text for each (default: this member alone)',
    parse: parseMembers,
  },
  'initial-cluster-state': {
    argument: 'STATE',
    help: 'new, or existing: then an empty data directory is an error (default: new)',
    parse: oneOf('new', 'existing'),
  },
  'initial-cluster-token': {
    argument: 'TOKEN',
    help: 'tells clusters with equal members apart (default: quorate-cluster)',
    parse: (text: string) => text,
  },
  'initial-root-hash-file': {
    argument: 'FILE',
    help: 'a new cluster has a user root whose password has this bcrypt hash (see quorate init)',
    parse: parseFile,
  },
  join: {
    argument: 'URLS',
    help: 'adds this member to the running cluster that serves clients there',
    parse: parseList,
  },
  'join-user': {
    argument: 'NAME',
    help: 'with --join: a user with the role root, if clients have to log in',
    parse: (text: string) => text,
  },
  'join-password-file': {
    argument: 'FILE',
    help: 'with --join-user: holds the password',
    parse: parseFile,
  },
  replace: {
    argument: 'NAME',
    help: 'with --join: this member leaves the cluster when the new one has its vote',
    parse: (text: string) => text,
  },
  learner: {
    argument: 'BOOL',
    help: 'with --join: gets all data and does not vote (default: false)',
    boolean: true,
    parse: parseBoolean,
  },
  'force-new-cluster': {
    argument: 'BOOL',
    help: 'as quorate recover --yes, but only once: the others are lost for good (default: false)',
    boolean: true,
    parse: parseBoolean,
  },
  'strict-reconfig-check': {
    argument: 'BOOL',
    help: 'refuse changes of members unless enough are started and connected (default: true)',
    boolean: true,
    parse: parseBoolean,
  },
  'discovery-srv': {
    argument: 'DOMAIN',
    help: 'find the initial members in the SRV records of this domain',
    parse: parseDomain,
  },
  'discovery-srv-name': {
    argument: 'NAME',
    help: 'tells clusters of one domain apart: _etcd-server-NAME._tcp',
    parse: parseDomain,
  },
  'heartbeat-interval': {
    argument: 'MS',
    help: 'milliseconds between heartbeats of the leader (default: 100)',
    parse: milliseconds({ min: 1, max: 10_000 }),
  },
  'election-timeout': {
    argument: 'MS',
    help: 'milliseconds without a leader before an election (default: 500)',
    parse: milliseconds({ min: 5, max: 50_000 }),
  },
  'request-timeout': {
    argument: 'TIME',
    help: 'after this time an undecided request is answered "unknown" (default: 5s)',
    parse: parseDuration,
  },
  'snapshot-count': {
    argument: 'N',
    help: 'log entries kept in memory for slow members (default: 100000)',
    parse: count,
  },
  'max-log-bytes': {
    argument: 'BYTES',
    help: 'size of the log that is kept, from 8388608 (default: 67108864)',
    parse: count,
  },
  'quota-backend-bytes': {
    argument: 'BYTES',
    help: 'state size at which new data is refused; 0: none (default: 2147483648)',
    parse: quota,
  },
  'max-request-bytes': {
    argument: 'BYTES',
    help: "the largest request of etcd's clients (default: 1572864, also the maximum)",
    parse: countFromOne,
    note: (bytes: number) =>
      atMost(bytes, API_LIMITS.requestBytesMax, 'bytes of a key and its value'),
  },
  'max-txn-ops': {
    argument: 'N',
    help: "operations in a transaction of etcd's clients (default: 128, also the maximum)",
    parse: countFromOne,
    note: (operations: number) =>
      atMost(operations, API_LIMITS.txnOperationsMax, 'operations in one transaction'),
  },
  'max-concurrent-streams': {
    argument: 'N',
    help: 'calls that a client may have open on one connection',
    parse: countFromOne,
  },
  'grpc-keepalive-interval': {
    argument: 'TIME',
    help: 'time between keepalive pings to a client (default: 30s)',
    parse: parseInterval,
  },
  'grpc-keepalive-timeout': {
    argument: 'TIME',
    help: 'close a connection if a ping gets no answer within this time (default: 30s)',
    parse: parseInterval,
  },
  'watch-progress-notify-interval': {
    argument: 'TIME',
    help: 'time between progress notifications to idle watches that want them (default: 10m)',
    alias: 'experimental-watch-progress-notify-interval',
    parse: parseDuration,
  },
  'auto-compaction-mode': {
    argument: 'MODE',
    help: 'forget old revisions by time or by number: periodic or revision (default: periodic)',
    parse: oneOf('periodic', 'revision'),
  },
  'auto-compaction-retention': {
    argument: 'RETENTION',
    help: 'what stays readable: hours, 30m, or revisions; 0: what the quota allows (default: 0)',
    parse: (text: string) => text,
  },
  'corrupt-check-time': {
    argument: 'TIME',
    help: 'time between two verifications of all stored data; 0: none (default: 12h)',
    alias: 'experimental-corrupt-check-time',
    parse: parseInterval,
  },
  'feature-gates': {
    argument: 'GATE=BOOL,...',
    help: "etcd's feature gates; all are accepted, and none is needed here",
    parse: parseGates,
    note: gatesWithoutMeaning,
  },
  'log-level': {
    argument: 'LEVEL',
    help: 'debug, info, warn or error (default: info)',
    parse: parseLevel,
  },
  'log-format': {
    argument: 'FORMAT',
    help: 'pretty (or console) or json (default: pretty on a terminal, else json)',
    parse: (text: string): LogFormat => (text === 'console' ? 'pretty' : parseFormat(text)),
  },
  'log-outputs': {
    argument: 'PLACES',
    help: 'stderr, stdout or files to append to (default: stderr)',
    parse: parseList,
  },
  'auth-token': {
    argument: 'TOKEN',
    help: 'the type of login tokens: simple, or jwt,sign-method=...,... (default: simple)',
    parse: parseAuthToken,
  },
  'auth-token-ttl': {
    argument: 'SECONDS',
    help: 'a simple token ends after this time without use (default: 300)',
    parse: count,
  },
  'bcrypt-cost': {
    argument: 'N',
    help: 'new passwords are hashed with 2^N rounds, 4 to 31 (default: 10)',
    parse: count,
    note: slowLogins,
  },
  'audit-log': {
    argument: 'FILE',
    help: 'log audited calls as JSON lines to a file, stderr, stdout or - (default: none)',
    parse: parseFile,
  },
  'audit-log-level': {
    argument: 'LEVEL',
    help: 'admin: logins, refusals, administration; write: and writes; all (default: admin)',
    parse: oneOf('admin', 'write', 'all'),
  },
  'cert-file': {
    argument: 'FILE',
    help: "this member's certificate for clients, PEM; for https client URLs",
    parse: parseFile,
  },
  'key-file': { argument: 'FILE', help: 'the key of --cert-file', parse: parseFile },
  'auto-tls': {
    argument: 'BOOL',
    help: 'make a self-signed certificate and keep it in the data directory',
    boolean: true,
    parse: parseBoolean,
  },
  'self-signed-cert-validity': {
    argument: 'YEARS',
    help: 'how long the certificate of --auto-tls is valid (default: 1)',
    parse: count,
  },
  'trusted-ca-file': {
    argument: 'FILE',
    help: 'clients must show a certificate that this authority has signed',
    parse: parseFile,
  },
  'client-cert-auth': {
    argument: 'BOOL',
    help: 'clients must show a certificate; needs --trusted-ca-file',
    boolean: true,
    parse: parseBoolean,
  },
  'client-cert-optional': {
    argument: 'BOOL',
    help: 'allow passwords in place of certificates; needs --trusted-ca-file (default: false)',
    boolean: true,
    parse: parseBoolean,
  },
  'client-crl-file': {
    argument: 'FILE',
    help: "revocation list for clients' certificates",
    parse: parseFile,
  },
  'client-cert-allowed-hostname': {
    argument: 'NAMES',
    help: "a client's certificate must have one of these names (default: any)",
    parse: parseList,
  },
  'peer-cert-file': {
    argument: 'FILE',
    help: "this member's certificate for members, PEM; for https peer URLs",
    parse: parseFile,
  },
  'peer-key-file': { argument: 'FILE', help: 'the key of --peer-cert-file', parse: parseFile },
  'peer-trusted-ca-file': {
    argument: 'FILE',
    help: "the authority that signs members' certificates; required for https peer URLs",
    parse: parseFile,
  },
  'peer-auto-tls': {
    argument: 'BOOL',
    help: 'encrypt with a self-signed certificate, without authenticating members',
    boolean: true,
    parse: parseBoolean,
  },
  'peer-client-cert-file': {
    argument: 'FILE',
    help: 'another certificate for calling members (default: --peer-cert-file)',
    parse: parseFile,
  },
  'peer-client-key-file': { argument: 'FILE', help: 'its key', parse: parseFile },
  'peer-client-cert-auth': {
    argument: 'BOOL',
    help: 'has no effect: members with https URLs always check each other',
    boolean: true,
    parse: parseBoolean,
  },
  'peer-crl-file': {
    argument: 'FILE',
    help: "revocation list for members' certificates",
    parse: parseFile,
  },
  'peer-cert-allowed-cn': {
    argument: 'NAMES',
    help: "a member's certificate must have one of these common names (default: any)",
    parse: parseList,
  },
  'peer-cert-allowed-hostname': {
    argument: 'NAMES',
    help: 'the same for alternative names',
    parse: parseList,
  },
  'peer-skip-client-san-verification': {
    argument: 'BOOL',
    help: 'callers need not have a certificate for the host of their peer URL (default: false)',
    alias: 'experimental-peer-skip-client-san-verification',
    boolean: true,
    parse: parseBoolean,
  },
  'cipher-suites': {
    argument: 'NAMES',
    help: 'suites of TLS 1.2, IANA names (default: all with AEAD and forward secrecy)',
    parse: parseList,
  },
  'tls-min-version': {
    argument: 'VERSION',
    help: 'TLS1.2 or TLS1.3 (default: TLS1.2)',
    parse: oneOf('TLS1.2', 'TLS1.3'),
  },
  'tls-max-version': {
    argument: 'VERSION',
    help: 'TLS1.2 or TLS1.3 (default: TLS1.3)',
    parse: oneOf('TLS1.2', 'TLS1.3'),
  },
  'truncate-damaged-log': {
    argument: 'BOOL',
    help: 'a sole member discards its damaged log from the damage on (default: false)',
    boolean: true,
    parse: parseBoolean,
  },
  'peer-dial': {
    argument: 'NAME=URL',
    help: 'dials that member at another URL than the advertised one',
    repeatable: true,
    hidden: true,
    parse: parseDials,
  },
} as const satisfies Readonly<Record<string, ServeFlag<unknown>>>;

export type ServeFlagName = keyof typeof SERVE_FLAGS;

/** The values by flag. Unset flags are missing. */
export type ServeSettings = {
  readonly [Flag in ServeFlagName]?: ReturnType<(typeof SERVE_FLAGS)[Flag]['parse']>;
};

const parseFormat = oneOf<LogFormat>('json', 'pretty');

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** etcd has fatal levels above `error`. */
function parseLevel(text: string): LogLevel {
  const level = text.toLowerCase();
  if (/^(dpanic|panic|fatal)$/.test(level)) return 'error';
  return LEVELS.find((each) => each === level) ?? oneOf(...LEVELS)(text);
}

/** The highest cost with which a password takes less than some seconds. */
const SWIFT_COST_MAX = 14;

function slowLogins(cost: number): string | null {
  if (cost <= SWIFT_COST_MAX) return null;
  return `${cost} makes logins wait for each other: each takes seconds, and each step doubles that`;
}

function atMost(value: number, max: number, what: string): string | null {
  return value <= max ? null : `${value} is more than is possible: ${what} are at most ${max}`;
}
