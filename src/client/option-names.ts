import { KvError, STEP_TYPES } from '../api/index.ts';
import { type OptionNames, screenOptions, unknownOptions } from '../io/index.ts';
import { expectObject, expectSignal } from './arguments.ts';
import type { AtomicOptions, UpdateOptions } from './atomically.ts';
import type { CallOptions } from './core.ts';
import type { ClerkTls } from './dial.ts';
import type { ElectOptions, ObserveOptions } from './election.ts';
import type { FollowOptions } from './follow.ts';
import type { GrantOptions } from './lease.ts';
import type { ClerkOptions } from './options.ts';
import type { ReadOptions } from './queries.ts';
import type { Expiring, IncrementFields, MoveFields, RangeOptions, TxnRequest } from './request.ts';
import type { ScanOptions } from './scan.ts';
import type { FetchSnapshotOptions } from './snapshot.ts';
import { type As, expectFormat } from './text.ts';
import type { UnaryOptions } from './unary.ts';
import type { WatchOptions } from './watch.ts';
import type { PrevOptions, SetOptions, WriteOptions } from './writes.ts';

const CALL: OptionNames<CallOptions> = { signal: true, timeoutMs: true };
const WRITE: OptionNames<WriteOptions> = { ...CALL, seq: true };
const PREV: OptionNames<PrevOptions<As>> = { ...WRITE, as: true, prevKv: true };
const READ: OptionNames<ReadOptions<As>> = { ...CALL, as: true, serializable: true };
const RANGE: OptionNames<RangeOptions> = {
  limit: true,
  revision: true,
  keysOnly: true,
  countOnly: true,
  sortBy: true,
  descending: true,
  minModRevision: true,
  maxModRevision: true,
  minCreateRevision: true,
  maxCreateRevision: true,
};
const ENTER: OptionNames<ElectOptions> = { ttlMs: true, lease: true, signal: true };
const CONNECT: OptionNames<ClerkOptions> = {
  endpoints: true,
  store: true,
  tls: true,
  auth: true,
  session: true,
  sessionTtlMs: true,
  requestTimeoutMs: true,
  discover: true,
  as: true,
  signal: true,
};
const TLS: OptionNames<ClerkTls> = { ca: true, cert: true, key: true, insecureSkipVerify: true };
const EXPIRING: OptionNames<Expiring> = { lease: true, ttlMs: true };
const PUT: OptionNames<PrevOptions<As> & Expiring> = { ...PREV, ...EXPIRING };
const GRANT: OptionNames<GrantOptions> = { ...CALL, ttlMs: true, id: true };
const OBSERVE: OptionNames<ObserveOptions<As>> = { signal: true, as: true };
const TXN: OptionNames<TxnRequest> = { compares: true, success: true, failure: true };
const UNARY: OptionNames<UnaryOptions> = { ...CALL, endpoints: true, tls: true, auth: true };
const SNAPSHOT: OptionNames<FetchSnapshotOptions> = { ...UNARY, local: true, clock: true };
const WATCH: OptionNames<WatchOptions<As>> = {
  ...CALL,
  fromRevision: true,
  prevKv: true,
  progress: true,
  as: true,
};

/** Option and field names of each function in the released build. */
const KNOWN = {
  'Clerk.connect': CONNECT,
  'Clerk.connect, tls': TLS,
  put: PUT,
  append: WRITE,
  delete: PREV,
  txn: { ...WRITE, as: true },
  'txn, request': TXN,
  'txn, put': { put: true, value: true, prevKv: true, ...EXPIRING },
  'txn, append': { append: true, value: true },
  'txn, delete': { delete: true, prevKv: true },
  'txn, range': { ...RANGE, range: true },
  'txn, txn': { txn: true },
  'txn, condition': {
    key: true,
    is: true,
    value: true,
    version: true,
    createRevision: true,
    modRevision: true,
    lease: true,
    unchangedSince: true,
  },
  compact: WRITE,
  get: { ...READ, revision: true },
  range: { ...READ, ...RANGE },
  span: { prefix: true, from: true, to: true },
  resolve: { ...CALL, sessionId: true },
  watch: WATCH,
  'lease grant': GRANT,
  'lease keep-alive': CALL,
  'lease revoke': CALL,
  'lease time to live': { ...CALL, keys: true, as: true },
  'lease list': CALL,
  lock: ENTER,
  elect: ENTER,
  observe: OBSERVE,
  status: CALL,
  fetchSnapshot: SNAPSHOT,
} as const;

export const INCREMENT: OptionNames<IncrementFields> = { by: true, ...EXPIRING };
export const MOVE: OptionNames<MoveFields> = { limit: true, strip: true, lease: true };
const SET: OptionNames<SetOptions<As>> = { ...WRITE, ...EXPIRING, as: true };
const ATOMIC: OptionNames<AtomicOptions> = { ...CALL, retryForMs: true };
const UPDATE: OptionNames<UpdateOptions<As>> = { ...ATOMIC, ...EXPIRING, as: true };
const FOLLOW: OptionNames<FollowOptions<As>> = { ...CALL, as: true, staleAfterMs: true };
const SCAN: OptionNames<ScanOptions<As>> = {
  ...CALL,
  as: true,
  limit: true,
  revision: true,
  keysOnly: true,
  descending: true,
};

/** The same for the clerk's newer functions. */
const STRICT = {
  increment: { ...WRITE, ...INCREMENT },
  move: { ...WRITE, ...MOVE, as: true },
  putIfAbsent: SET,
  compareAndSet: SET,
  update: UPDATE,
  atomically: ATOMIC,
  'tx.get': { as: true },
  'tx.range': { as: true, limit: true },
  'tx.put': { as: true, ...EXPIRING },
  'tx.increment': INCREMENT,
  getMany: { ...READ, revision: true },
  ttl: CALL,
  touch: CALL,
  ready: CALL,
  within: { as: true },
  scan: SCAN,
  follow: FOLLOW,
  tryLock: { ...ENTER, ...CALL },
} as const;

/** @throws KvError INVALID_ARGUMENT for an unknown option or format. */
export function refuseOf(what: keyof typeof STRICT, given: object): void {
  expectObject(given, `${what}, options`);
  refuseUnknown(`${what}: `, given, STRICT[what]);
  expectSignal(Reflect.get(given, 'signal'));
  expectFormat(Reflect.get(given, 'as'));
}

/** Option names that other clients use. */
const MEANINGS = new Map([
  ['if', 'compares'],
  ['then', 'success'],
  ['else', 'failure'],
  ['end', 'to'],
  ['start', 'from'],
]);

const GUARDS =
  'if|unless|when|where|compares?|conditions?|guards?|expect(ed)?|match|filter|only|exists?|' +
  'absent|nx|xx|cas|version|overwrite|ignore|dry|seq|prev (value|index)|then|else|success|failure';
const REVISIONS = 'rev|revision';
const BOUNDS =
  `${REVISIONS}|prefix|range|from|to|start|end|since|until|before|after|[gl]te?|limit|offset|` +
  'count|^(min|max)$';
const EXPIRIES = 'ttl(ms)?|expir[a-z]*|ex|px|max age|lease';
/** A step with two of these would run only one. */
const STEPS = STEP_TYPES.join('|').replace(/[A-Z]/g, ' $&').toLowerCase();

function anyOf(...words: readonly string[]): RegExp {
  return new RegExp(`\\b(${words.join('|')})\\b`);
}

const IN_WRITE = anyOf(GUARDS, BOUNDS, EXPIRIES);
const IN_STEP = anyOf(GUARDS, BOUNDS, EXPIRIES, STEPS);

/** Words of unknown options that a function refuses, because it would do more than was asked. */
const RISKY: Partial<Record<keyof typeof KNOWN, RegExp>> = {
  put: IN_WRITE,
  append: IN_WRITE,
  delete: IN_WRITE,
  txn: IN_WRITE,
  compact: anyOf(GUARDS, BOUNDS),
  'txn, request': IN_WRITE,
  'txn, put': IN_STEP,
  'txn, append': IN_STEP,
  'txn, delete': IN_STEP,
  'txn, txn': IN_STEP,
  'txn, range': anyOf(BOUNDS, STEPS),
  'txn, condition': anyOf(GUARDS, BOUNDS, 'value|lease|is|not|op|operator|relation|result'),
  span: anyOf(GUARDS, BOUNDS, 'key'),
  get: anyOf(REVISIONS),
  range: anyOf(BOUNDS),
  watch: anyOf(BOUNDS),
  'lease grant': anyOf(EXPIRIES),
  lock: anyOf(EXPIRIES),
  elect: anyOf(EXPIRIES),
};

/**
 * Only warns about harmless unknown options, so that programs for the released build keep working.
 * @throws KvError INVALID_ARGUMENT for one that looks like a guard, a bound or an expiry.
 */
export function screenOf(what: keyof typeof KNOWN, given: unknown): void {
  if (given === null) expectObject(given, `${what}, options`);
  const said = screenOptions(what, given, KNOWN[what], { meanings: MEANINGS, risky: RISKY[what] });
  if (said !== null) throw new KvError('INVALID_ARGUMENT', said);
}

/**
 * Newer functions refuse unknown options, because no existing program passes any.
 * @throws KvError INVALID_ARGUMENT
 */
export function refuseUnknown(what: string, given: unknown, known: object): void {
  const [first] = unknownOptions(given, known);
  if (first !== undefined) throw new KvError('INVALID_ARGUMENT', `${what}${first}`);
}

/** @throws KvError INVALID_ARGUMENT */
export function refuseUnknownOptions(options: UnaryOptions): void {
  expectObject(options, 'options');
  expectSignal(options.signal);
  refuseUnknown('', options, UNARY);
}
