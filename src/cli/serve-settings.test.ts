import { describe, expect, test } from 'vitest';
import { checkOptions } from '../server/internal.ts';
import type { Flag } from '../server/settings/index.ts';
import { CliError, EXIT } from './exit.ts';
import { serverOptions } from './serve/server-options.ts';
import { readSettings, resolveSettings, withSource } from './serve-settings.ts';

type Flags = Partial<Record<Flag, string>>;

function failure(run: () => unknown): CliError {
  try {
    run();
  } catch (error) {
    if (error instanceof CliError) return error;
    throw error;
  }
  throw new Error('nothing was refused');
}

describe('settings of a member', () => {
  test('of nothing are nothing: every default is the server’s', () => {
    const { settings, warnings } = resolveSettings({}, {});
    expect(settings).toEqual({});
    expect(warnings).toEqual([]);
    expect(serverOptions(settings)).toEqual({});
  });

  test('come from a flag before QUORATE_, and from that before ETCD_', () => {
    const environment = { QUORATE_NAME: 'ours', ETCD_NAME: 'theirs', ETCD_DATA_DIR: '/d' };
    expect(resolveSettings({ name: 'flag' }, environment).settings.name).toBe('flag');
    expect(resolveSettings({}, environment).settings.name).toBe('ours');
    expect(resolveSettings({}, environment).settings['data-dir']).toBe('/d');
    expect(resolveSettings({}, { ETCD_NAME: 'theirs' }).settings.name).toBe('theirs');
  });

  test.each([
    ['QUORATE_DASHBOARD', 'false'],
    ['ETCD_ELECTION_TIMEOUT', '1000'],
  ])('name a comment after the value of %s, but do not quote it', (name, value) => {
    const { message } = failure(() => resolveSettings({}, { [name]: `${value} # secret` }));
    expect(message).toContain(`(from ${name}, which has a comment`);
    expect(message).not.toContain('secret');
  });

  test('ignore an empty variable, as etcd does, and fall through to the next source', () => {
    expect(resolveSettings({}, { QUORATE_NAME: '', ETCD_NAME: 'x' }).settings.name).toBe('x');
  });

  test('reach the server under its option names, with numbers in milliseconds', () => {
    const flags: Flags = {
      name: 'm1',
      'data-dir': '/data',
      'listen-client-urls': 'http://a:1,http://b:2',
      'advertise-client-urls': 'http://a:1',
      'listen-peer-urls': 'http://a:3',
      'initial-advertise-peer-urls': 'http://a:3',
      'initial-cluster': 'm1=http://a:3, m2=http://b:3 ,m1=http://c:3',
      'initial-cluster-state': 'existing',
      'initial-cluster-token': 'token',
      'heartbeat-interval': '20',
      'election-timeout': '200',
      'request-timeout': '1.5s',
      'peer-dial': 'm2=http://x:9,m3=http://y:9',
    };
    expect(serverOptions(resolveSettings(flags, {}).settings)).toEqual({
      name: 'm1',
      dataDir: '/data',
      listenClientUrls: ['http://a:1', 'http://b:2'],
      advertiseClientUrls: ['http://a:1'],
      listenPeerUrls: ['http://a:3'],
      initialAdvertisePeerUrls: ['http://a:3'],
      initialCluster: [
        { name: 'm1', peerUrls: ['http://a:3', 'http://c:3'] },
        { name: 'm2', peerUrls: ['http://b:3'] },
      ],
      initialClusterState: 'existing',
      initialClusterToken: 'token',
      heartbeatIntervalMs: 20,
      electionTimeoutMs: 200,
      requestTimeoutMs: 1_500,
      peerDial: { m2: 'http://x:9', m3: 'http://y:9' },
    });
  });
});

describe('a value that cannot be used gives one line', () => {
  const wholeMs = 'is not a whole number of milliseconds from 1 to 10000';
  test.each<[Flags, Record<string, string>, string]>([
    [{ 'heartbeat-interval': '-1' }, {}, `--heartbeat-interval: '-1' ${wholeMs}`],
    [{ 'heartbeat-interval': '0' }, {}, `--heartbeat-interval: '0' ${wholeMs}`],
    [{ 'heartbeat-interval': 'NaN' }, {}, `--heartbeat-interval: 'NaN' ${wholeMs}`],
    [{ 'heartbeat-interval': '1e3' }, {}, `--heartbeat-interval: '1e3' ${wholeMs}`],
    [
      { 'heartbeat-interval': '99999999999999999999' },
      {},
      `--heartbeat-interval: '99999999999999999999' ${wholeMs}`,
    ],
    [
      {},
      { QUORATE_HEARTBEAT_INTERVAL: '0.5' },
      `--heartbeat-interval: its value ${wholeMs} (from QUORATE_HEARTBEAT_INTERVAL)`,
    ],
    [
      {},
      { ETCD_ELECTION_TIMEOUT: '1s' },
      '--election-timeout: its value is not a whole number of milliseconds from 5 to 50000 ' +
        '(from ETCD_ELECTION_TIMEOUT)',
    ],
    [
      { 'request-timeout': '5' },
      {},
      "--request-timeout: '5' is not a duration such as 500ms, 5s or 1m",
    ],
    [
      { 'initial-cluster-state': 'old' },
      {},
      "--initial-cluster-state: 'old' is not one of new, existing",
    ],
    [{ 'log-level': 'loud' }, {}, "--log-level: 'loud' is not one of debug, info, warn, error"],
    [{ 'log-format': 'xml' }, {}, "--log-format: 'xml' is not one of json, pretty"],
    [
      { 'initial-cluster': 'http://a:1' },
      {},
      "--initial-cluster: 'http://a:1' is not NAME=URL; write name=http://HOST:PORT,...",
    ],
    [{ 'initial-cluster': ' , ' }, {}, "--initial-cluster: ' , ' names nothing"],
    [{ name: '' }, {}, '--name: is empty; give it a value or leave it out'],
    [{ 'data-dir': 'a\0b' }, {}, '--data-dir: holds a zero byte; name a directory'],
    [
      { 'log-level': 'a\nb\x1b[2J' },
      {},
      "--log-level: 'a b [2J' is not one of debug, info, warn, error",
    ],
  ])('%j %j', (flags, environment, line) => {
    const error = failure(() => resolveSettings(flags, environment));
    expect(error.message).toBe(line);
    expect(error.exitCode).toBe(EXIT.usage);
  });
});

describe('a variable', () => {
  test('that looks like a mistyped flag is warned about', () => {
    expect(resolveSettings({}, { QUORATE_LOGLEVEL: 'debug' }).warnings).toEqual([
      'QUORATE_LOGLEVEL is not known and ignored (did you mean QUORATE_LOG_LEVEL?)',
    ]);
  });

  test('that Kubernetes sets for a service named quorate or etcd is left in peace', () => {
    const environment = {
      QUORATE_SERVICE_HOST: '10.0.0.1',
      QUORATE_PORT: 'tcp://10.0.0.1:2379',
      QUORATE_PORT_2379_TCP_PROTO: 'tcp',
      ETCD_SERVICE_HOST: '10.0.0.1',
      ETCD_PORT_2379_TCP: 'tcp://10.0.0.1:2379',
      ETCD_UNSUPPORTED_ARCH: 'arm64',
      QUORATE_ENDPOINTS: '127.0.0.1:2379',
    };
    expect(resolveSettings({}, environment).warnings).toEqual([]);
  });

  test('of etcd that has another name here is taken', () => {
    const environment = { ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME: '6h' };
    const { settings, warnings, variables } = resolveSettings({}, environment);
    expect([serverOptions(settings), warnings]).toEqual([
      { corruptCheckTimeMs: 6 * 3_600_000 },
      [],
    ]);
    expect(variables.get('corrupt-check-time')?.label).toBe('ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME');
    const both = { ...environment, QUORATE_CORRUPT_CHECK_TIME: '1h' };
    expect(resolveSettings({}, both).settings['corrupt-check-time']).toBe(3_600_000);
  });

  test('that is no setting is named, all in one line, and never with its value', () => {
    const environment = {
      ETCD_CFG_NAME: 'secret',
      ETCD_BACKUP_PASSWORD: 'secret',
      ETCD_PORT: '2379',
      ETCD_EMPTY: '',
      QUORATE_DISCOVERY_PASSWORD: 'secret',
    };
    expect(resolveSettings({}, environment).warnings).toEqual([
      'variables that are not settings: ETCD_CFG_NAME, ETCD_BACKUP_PASSWORD, ETCD_PORT',
      'settings of etcd without a meaning here are ignored: QUORATE_DISCOVERY_PASSWORD',
    ]);
  });

  test.each([
    ['ETCD_MAX_TXN_OPS', 'secret'],
    ['ETCD_LISTEN_CLIENT_URLS', 'http://127.0.0.1:1,secret'],
    ['ETCD_INITIAL_CLUSTER', 'default=secret'],
    ['ETCD_PEER_AUTO_TLS', 'secret'],
  ])('%s that cannot be used is an error without its value', async (variable, value) => {
    const { problems, settings, variables } = readSettings({
      flags: {},
      environment: { [variable]: value },
      file: null,
    });
    const errors = await checkOptions(serverOptions(settings));
    const lines = [...problems, ...errors.map(({ message }) => withSource(message, variables))];
    expect(lines).toEqual([expect.stringMatching(/its value|possible/)]);
    expect(lines[0]).toMatch(new RegExp(` \\(from ${variable}\\)$`));
    expect(lines[0]).not.toContain('secret');
  });
});

test('everything that is wrong with values is told at once', () => {
  const flags = { 'heartbeat-interval': 'x', 'tls-min-version': '1', name: '' };
  const error = failure(() => resolveSettings(flags, { ETCD_AUTH_TOKEN: 'jwt' }));
  expect(error.message.split('\n').map((line) => line.split(':')[0])).toEqual([
    '--name',
    '--heartbeat-interval',
    '--auth-token',
    '--tls-min-version',
  ]);
});

describe('a value that goes further than this build', () => {
  test.each<[Flags, string]>([
    [{ 'max-txn-ops': '100001' }, '--max-txn-ops: 100001 is more than is possible: .* 100000'],
    [{ 'max-request-bytes': '0x10000000' }, '--max-request-bytes: 268435456 .* most 104857600'],
    [
      { 'feature-gates': 'FastLeaseKeepAlive=false,PriorityRequest=true' },
      '--feature-gates: PriorityRequest ',
    ],
    [{ 'feature-gates': 'LeaseCheckpoint=true,AllBeta=true' }, '--feature-gates: LeaseCheckpoint '],
  ])('%j is a warning', (flags, line) => {
    expect(resolveSettings(flags, {}).warnings).toEqual([
      expect.stringMatching(new RegExp(`^${line}`)),
    ]);
  });
});

test('etcd’s words for the same thing are taken', () => {
  const flags = {
    'quota-backend-bytes': '-1',
    'log-format': 'console',
    'log-level': 'PANIC',
    'client-cert-auth': 'F',
    'initial-cluster': 'm1=http://a:1,\n',
    'experimental-watch-progress-notify-interval': '5s',
  };
  expect(resolveSettings(flags, {}).settings).toEqual({
    'quota-backend-bytes': 0,
    'log-format': 'pretty',
    'log-level': 'error',
    'client-cert-auth': false,
    'initial-cluster': [{ name: 'm1', peerUrls: ['http://a:1'] }],
    'watch-progress-notify-interval': 5_000,
  });
});
