import {
  adaptedLog,
  BOOLEAN,
  booleanIn,
  numberIn,
  oneOf,
  problemOf,
  type Rule,
  type Rules,
  STRING,
  screenOptions,
} from '../../io/index.ts';
import { OPTION_ROWS } from './derived.ts';
import type { Section, Setting } from './kinds.ts';
import { ConfigError, FOUNDING_RULES, type ServerOptions } from './options.ts';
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

/** A section that is text may be a key, and a list of members may hold a login. */
const OPTIONS: Rule = {
  expected: 'an object of options',
  accepts: (value) => typeof value === 'object' && value !== null,
  isSecret: true,
};
const RULES: Rules<Pick<ServerOptions, 'dataDir' | 'founding' | 'initialCluster'>> = {
  dataDir: {
    expected: 'a path as a string, or { memory: true }',
    accepts: (value) => typeof value === 'string' || Object(value).memory === true,
  },
  founding: oneOf(FOUNDING_RULES),
  initialCluster: {
    expected: "[{ name, peerUrls: ['http://HOST:PORT'] }]",
    accepts: (value) =>
      Array.isArray(value) && value.every((member) => Array.isArray(member?.peerUrls)),
    isSecret: true,
  },
};
const LIST: Rule = {
  expected: 'a list of strings, or one string with commas',
  accepts: Array.isArray,
};
const NUMBER: Rule = {
  expected: 'a number without a unit',
  accepts: (value) => typeof value === 'number',
};
/** A program may pass another truthy or falsy value, such as 1. */
const FLAG: Rule = { ...BOOLEAN, accepts: (value) => typeof value !== 'string' };

/**
 * The options as they were meant. Harmless unknown options only cause a warning, so programs that
 * pass one keep running.
 * @throws ConfigError for a value of the wrong shape, or a risky unknown option.
 */
export function meantOptions(given: ServerOptions): ServerOptions {
  const options = shaped(given, null);
  for (const [name, rule] of Object.entries(RULES)) {
    const value: unknown = Reflect.get(options, name);
    if (value != null) checked(`startServer: ${name}`, value, rule);
  }
  const { log } = options;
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
  checked(what, given, OPTIONS);
  const shapes = shapesIn(section);
  const risky = section === null ? RISKY_IN_SERVER : RISKY_IN_SECTION[section];
  const refusal = screenOptions(what, given, shapes, { meanings: MEANINGS, risky });
  if (refusal !== null) throw new ConfigError(refusal);
  const entries = Object.entries(shapes).flatMap(([name, shape]) => {
    const value: unknown = Reflect.get(given, name);
    if (value === undefined || (value === null && name === 'signal')) return [];
    return [[name, value === null ? value : inShape(`${what}: ${name}`, value, shape)]];
  });
  return Object.fromEntries(entries);
}

function inShape(what: string, value: unknown, shape: Shape): unknown {
  switch (shape) {
    case 'list':
      return listIn(what, typeof value === 'string' ? itemsOf(value) : value);
    case 'number':
      return checked(what, numberIn(value), NUMBER);
    case 'boolean':
      return checked(what, booleanIn(value), FLAG);
    case undefined:
      return value;
  }
}

function listIn(what: string, value: unknown): unknown {
  checked(what, value, LIST);
  (value as unknown[]).forEach((item, at) => void checked(`${what}[${at}]`, item, STRING));
  return value;
}

/** A URL with a login stays whole, so that its refusal can hide a password with a comma. */
function itemsOf(text: string): string[] {
  return text.includes('@') ? [text] : text.split(/[,\s]+/).filter((item) => item !== '');
}

function checked(what: string, value: unknown, rule: Rule): unknown {
  const problem = problemOf(what, value, rule);
  if (problem !== null) throw new ConfigError(problem);
  return value;
}
