import { adaptedLog, numberIn, screenOptions } from '../../io/index.ts';
import { OPTION_ROWS } from './derived.ts';
import type { Section, Setting } from './kinds.ts';
import { ConfigError, FOUNDING_RULES, type InitialMember, type ServerOptions } from './options.ts';
import { OPTIONS_WITHOUT_ROW } from './table.ts';

const MEANINGS = new Map([
  ['members', 'initialCluster'],
  ['peers', 'initialCluster'],
  ['tls', 'clientTls'],
]);

/** Without these, a member would form a cluster of its own, store elsewhere, or be unprotected. */
const RISKY_IN_SERVER = new RegExp(
  '^(members|peers|nodes|cluster|initial cluster|join|founding|auth|data ?dir\\w*)$|' +
    '\\b(tls|ssl|cert|quota|root|whitelist)\\b',
);
const RISKY_IN_TLS = /\b(ca|crl|allowed|request cert|reject|ciphers?|version)\b/;
const RISKY_IN_SECTION: Readonly<Record<Section, RegExp>> = {
  clientTls: new RegExp(`${RISKY_IN_TLS.source}|\\bauth\\b`),
  peerTls: RISKY_IN_TLS,
  tlsProtocol: RISKY_IN_TLS,
};
const SECTIONS = Object.keys(RISKY_IN_SECTION) as Section[];

/**
 * The options as they were meant. Harmless unknown options only cause a warning, so programs that
 * pass one keep running.
 * @throws ConfigError for a value of the wrong shape, or a risky unknown option.
 */
export function meantOptions(given: ServerOptions): ServerOptions {
  const options = shaped(given, null);
  const { dataDir, initialCluster, log } = options;
  if (dataDir != null && typeof dataDir !== 'string' && dataDir.memory !== true) {
    throw wrongShape('startServer: dataDir', 'a path as a string, or { memory: true }');
  }
  if (options.founding != null && !FOUNDING_RULES.includes(options.founding)) {
    throw wrongShape('startServer: founding', "'all', 'majority' or 'never'");
  }
  const isMember = (member: InitialMember): boolean => Array.isArray(member?.peerUrls);
  if (
    initialCluster != null &&
    !(Array.isArray(initialCluster) && initialCluster.every(isMember))
  ) {
    throw wrongShape('startServer: initialCluster', "[{ name, peerUrls: ['http://HOST:PORT'] }]");
  }
  const sections = SECTIONS.flatMap((name) =>
    options[name] ? [[name, shaped(options[name], name)]] : [],
  );
  return { ...options, ...(log && { log: adaptedLog(log) }), ...Object.fromEntries(sections) };
}

type Shape = Setting<unknown>['shape'];

/** The known options of a section, or of `ServerOptions` itself. */
function shapesIn(section: Section | null): Record<string, Shape> {
  const rows = OPTION_ROWS.filter((row) => row.section === section);
  const others = section === null ? [...SECTIONS, ...Object.keys(OPTIONS_WITHOUT_ROW)] : [];
  return Object.fromEntries([
    ...rows.map(({ name, shape }) => [name, shape]),
    ...others.map((name) => [name, undefined]),
  ]);
}

function shaped<T extends object>(given: T, section: Section | null): T {
  const what = section === null ? 'startServer' : `startServer, ${section}`;
  if (typeof given !== 'object' || given === null) throw wrongShape(what, 'an object of options');
  const shapes = shapesIn(section);
  const risky = section === null ? RISKY_IN_SERVER : RISKY_IN_SECTION[section];
  const refusal = screenOptions(what, given, shapes, { meanings: MEANINGS, risky });
  if (refusal !== null) throw new ConfigError(refusal);
  const entries = Object.entries(shapes).flatMap(([name, shape]) => {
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
      if (typeof numberIn(value) === 'number') return numberIn(value);
      throw wrongShape(what, 'a number without a unit');
    case 'boolean':
      if (typeof value !== 'string') return value;
      if (/^(true|1|false|0|)$/i.test(value)) return /^(true|1)$/i.test(value);
      throw wrongShape(what, 'true or false');
    case undefined:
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
