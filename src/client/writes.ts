import {
  type Answer,
  type Compare,
  KvError,
  type Put,
  singleKey,
  type Txn,
  type TxnOperation,
} from '../api/index.ts';
import type { CallOptions, Core } from './core.ts';
import { refuseOf } from './option-names.ts';
import { checkTimeout } from './options.ts';
import {
  type Expiring,
  type IncrementFields,
  incrementOf,
  type MoveFields,
  moveOf,
  putOf,
  rangeOf,
  type Span,
  type Writing,
} from './request.ts';
import { afterWrite, type Entry, entryOf, expectType } from './result.ts';
import { type Bytes, type Format, formatOf, type ValueAs, valueBytes } from './text.ts';

/* Writes that are one transaction each, so that they run exactly once and in order. */

/** Options of every write. */
export interface WriteOptions extends CallOptions {
  /**
   * The command's number in a named session, for scripts that count by themselves. The next number
   * is executed. An executed one gets its first answer again. A larger one is refused with
   * OUT_OF_ORDER, which names the next one.
   */
  readonly seq?: number;
}

export interface IncrementOptions extends WriteOptions, IncrementFields {}

export interface IncrementOutcome {
  readonly seq: number;
  readonly revision: number;
  /** The counter after this command. */
  readonly value: number;
}

export interface MoveOptions<A extends ValueAs> extends WriteOptions, Format<A>, MoveFields {}

export interface MoveOutcome<A extends ValueAs = 'text'> {
  readonly seq: number;
  readonly revision: number;
  /** The moved entries under their new keys; none if the span was empty. */
  readonly entries: readonly Entry<A>[];
}

/** Options of `putIfAbsent` and `compareAndSet`. */
export interface SetOptions<A extends ValueAs> extends WriteOptions, Format<A>, Expiring {}

export interface SetOutcome<A extends ValueAs = 'text'> {
  readonly seq: number;
  readonly revision: number;
  /** The value was stored. */
  readonly succeeded: boolean;
  /** The entry that prevented it; null after success, and if the key is missing. */
  readonly current: Entry<A> | null;
}

/** How one call encodes its values and gets leases for `ttlMs`. */
export function writingOf(core: Core, options: WriteOptions & Format<ValueAs>): Writing {
  return {
    as: formatOf(options),
    leaseFor(ttlMs) {
      const { seq, timeoutMs } = options;
      if (timeoutMs !== undefined) checkTimeout(timeoutMs, 'timeoutMs');
      if (seq === undefined) return core.expiries.leaseFor(ttlMs, timeoutMs);
      const said = 'ttlMs cannot be used with seq, because its lease needs a seq too: pass a lease';
      throw new KvError('INVALID_ARGUMENT', said);
    },
  };
}

/** See `clerk.increment`. */
export async function increment(
  core: Core,
  key: Bytes,
  options: IncrementOptions,
): Promise<IncrementOutcome> {
  refuseOf('increment', options);
  const step = incrementOf(key, options, writingOf(core, options));
  const { seq, result } = await writeStep(core, step, options);
  const { revision, value } = expectType(result, 'increment', wanted('increment', options));
  return { seq, revision, value };
}

/** See `clerk.move`. */
export async function move<A extends ValueAs>(
  core: Core,
  { span, to }: { readonly span: Span; readonly to: Bytes },
  options: MoveOptions<A>,
): Promise<MoveOutcome<A>> {
  refuseOf('move', options);
  const { seq, result } = await writeStep(core, moveOf(span, to, options), options);
  const { revision, kvs } = expectType(result, 'move', wanted('move', options));
  const entries = afterWrite('move', () => kvs.map((kv) => entryOf(kv, formatOf(options))));
  return { seq, revision, entries };
}

async function writeStep(
  core: Core,
  step: TxnOperation,
  options: WriteOptions,
): Promise<{ readonly seq: number; readonly result: Answer }> {
  const txn: Txn = { type: 'txn', compares: [], success: [step], failure: [] };
  const { seq, answer } = await core.write(step.type, txn, options);
  const { results } = expectType(answer, 'txn', wanted(step.type, options));
  return { seq, result: results[0] ?? answer };
}

/** Puts a value if the key holds `expected`; null expects a missing key. */
export async function putIf<A extends ValueAs>(
  core: Core,
  what: 'putIfAbsent' | 'compareAndSet',
  given: { readonly key: Bytes; readonly expected: unknown; readonly value: unknown },
  options: SetOptions<A>,
): Promise<SetOutcome<A>> {
  refuseOf(what, options);
  const as = formatOf(options);
  const operand: Compare['operand'] =
    given.expected === null
      ? { target: 'version', value: 0 }
      : { target: 'value', value: valueBytes(given.expected, as, 'expected value') };
  const put = putOf(given.key, given.value, options, writingOf(core, options));
  const keepsLease = given.expected !== null && put.lease === undefined;
  const success: Put[] = [keepsLease ? { ...put, ignoreLease: true } : put];
  const compares: Compare[] = [{ range: singleKey(put.key), relation: 'equal', operand }];
  const txn: Txn = { type: 'txn', compares, success, failure: [rangeOf(put.key, {})] };
  const { seq, answer } = await core.write(what, txn, options);
  const { revision, succeeded, results } = expectType(answer, 'txn', wanted(what, options));
  const kv = results[0]?.type === 'range' ? results[0].kvs[0] : undefined;
  return { seq, revision, succeeded, current: kv === undefined ? null : entryOf(kv, as) };
}

/** Names a call for `expectType`. */
export function wanted(
  what: string,
  { seq }: WriteOptions,
): { readonly what: string; readonly repeatedSeq: number | null } {
  return { what, repeatedSeq: seq ?? null };
}
