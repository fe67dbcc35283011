import { namesOf, SETTING_NAMES } from '../setting-names.ts';

/**
 * The nested keys of etcd's configuration file, by section, each with its setting. All other keys
 * are named like their flags.
 */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'client-transport-security': {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'client-cert-file': 'client-cert-file',
    'client-key-file': 'client-key-file',
    'client-cert-auth': 'client-cert-auth',
    'trusted-ca-file': 'trusted-ca-file',
    'auto-tls': 'auto-tls',
    'allowed-cn': 'client-cert-allowed-cn',
    'allowed-hostname': 'client-cert-allowed-hostname',
  },
  'peer-transport-security': {
    'cert-file': 'peer-cert-file',
    'key-file': 'peer-key-file',
    'client-cert-file': 'peer-client-cert-file',
    'client-key-file': 'peer-client-key-file',
    'client-cert-auth': 'peer-client-cert-auth',
    'trusted-ca-file': 'peer-trusted-ca-file',
    'auto-tls': 'peer-auto-tls',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'skip-client-san-verification': 'peer-skip-client-san-verification',
  },
  'socket-options': {
    'reuse-port': 'socket-reuse-port',
    'reuse-address': 'socket-reuse-address',
  },
  'discovery-config': { token: 'discovery-token' },
  'discovery-config.client': {
    endpoints: 'discovery-endpoints',
    'dial-timeout': 'discovery-dial-timeout',
    'request-timeout': 'discovery-request-timeout',
    'keepalive-time': 'discovery-keepalive-time',
    'keepalive-timeout': 'discovery-keepalive-timeout',
  },
  'discovery-config.client.secure': {
    cert: 'discovery-cert',
    key: 'discovery-key',
    cacert: 'discovery-cacert',
    'insecure-transport': 'discovery-insecure-transport',
    'insecure-skip-verify': 'discovery-insecure-skip-tls-verify',
  },
  'discovery-config.client.auth': {
    username: 'discovery-user',
    password: 'discovery-password',
  },
};

/** A key of the file is a setting or a section. */
export const SECTION = Symbol('section');

/** The entries of a section, by key in lower case; '' is the section of the file itself. */
export const KEYS: ReadonlyMap<string, ReadonlyMap<string, string | typeof SECTION>> = keysOf();

function keysOf(): Map<string, Map<string, string | typeof SECTION>> {
  const top = SETTING_NAMES.flatMap((name) => namesOf(name).map((key) => [key, name] as const));
  const keys = new Map<string, Map<string, string | typeof SECTION>>([['', new Map(top)]]);
  // As etcd 3.5 spells it in a file.
  keys.get('')?.set('experimental-snapshot-catch-up-entries', 'snapshot-catchup-entries');
  for (const [section, settings] of Object.entries(SECTIONS)) {
    keys.set(section, new Map(Object.entries(settings)));
    const at = section.lastIndexOf('.');
    keys.get(section.slice(0, Math.max(at, 0)))?.set(section.slice(at + 1), SECTION);
  }
  return keys;
}
