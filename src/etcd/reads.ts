import type { ResponseHeader } from '../api/etcd/common.ts';
import { RANGE_RESPONSE, TXN_RESPONSE } from '../api/etcd/kv.ts';
import {
  decodeAnswer,
  type Range,
  type RangeResult,
  type Txn,
  type TxnOperation,
  type TxnResult,
} from '../api/index.ts';
import type { GrpcReply, MessageSource } from '../grpc/index.ts';
import type { Draft } from '../lib/index.ts';
import { type AnswerTo, ask, type EtcdContext, headerOf } from './context.ts';
import { errorOf, expectType } from './errors.ts';
import { encodeRangeResponse } from './kv-responses.ts';
import { innerHeader, txnResponse } from './kv-translate.ts';
import { nested, type Parts, PlannedMessage } from './planned-message.ts';
import { planRange, type RangePlan } from './range-plan.ts';

/*
 * Ranges and read-only transactions. A small answer is built at once. For a large one,
 * range-plan.ts first selects the keys and the revision. Then planned-message.ts builds the answer
 * while sending it, so it may have any size.
 */

interface ReadOptions {
  /** True if this member's local state is recent enough. */
  readonly serializable: boolean;
}

interface RangeOptions extends ReadOptions {
  readonly reply: GrpcReply;
  /** True if the header of a large answer belongs into its last piece. */
  readonly isHeaderLast?: boolean;
}

/** Answers a range. This hot path creates no promise for a small answer. */
export function readRange(context: EtcdContext, range: Range, options: RangeOptions): void {
  const { serializable, reply } = options;
  const answerBytesMax = context.limits.heldAnswerBytesMax;
  context.member.service.read({ serializable, answerBytesMax, query: range }, (bytes) => {
    try {
      const result = smallAnswer(bytes, 'range');
      if (result === null) return answerLargeRange(context, range, options);
      const header = headerOf(context, result.revision);
      reply.answer(encodeRangeResponse(result, header));
    } catch (error) {
      reply.fail(error);
    }
  });
}

function answerLargeRange(context: EtcdContext, range: Range, options: RangeOptions): void {
  const { reply, isHeaderLast = false } = options;
  const plan = async (): Promise<Parts | null> => {
    const parts = await planLargeRange(context, range);
    if (parts === null || !isHeaderLast) return parts;
    const [header, keys, totals] = parts;
    return [keys, header, totals];
  };
  planned(context, plan).then(
    (message) => reply.answerFrom(message),
    (error: unknown) => reply.fail(error),
  );
}

/** Answers a read-only transaction with encoded bytes or a message source. */
export async function readTxn(
  context: EtcdContext,
  txn: Txn,
  { serializable }: ReadOptions,
): Promise<Uint8Array | MessageSource> {
  const answerBytesMax = context.limits.heldAnswerBytesMax;
  const bytes = await new Promise<Uint8Array>((resolve) => {
    context.member.service.read({ serializable, answerBytesMax, query: txn }, resolve);
  });
  const result = smallAnswer(bytes, 'txn');
  if (result === null) return planned(context, () => planLargeTxn(context, txn));
  return TXN_RESPONSE.encode(txnResponse(result, headerOf(context, result.revision)));
}

/**
 * The answer, or null if it is too large to build at once.
 * @throws GrpcError for any other refusal.
 */
function smallAnswer<T extends 'range' | 'txn'>(bytes: Uint8Array, type: T): AnswerTo<T> | null {
  const answer = decodeAnswer(bytes);
  if (answer.type === 'error' && answer.code === 'TOO_LARGE') return null;
  return expectType<T>(answer, type);
}

/** Retries planning while it returns null, which means that a compaction interrupted it. */
async function planned(
  context: EtcdContext,
  plan: () => Promise<Parts | null>,
): Promise<MessageSource> {
  for (let attempt = 0; attempt < context.limits.readAttemptsMax; attempt++) {
    const parts = await plan();
    if (parts !== null) return new PlannedMessage(context, parts);
  }
  throw errorOf({ code: 'REQUEST_TIMEOUT', message: '' });
}

/** Reads locally, because the first attempt confirmed that the state is recent enough. */
async function planLargeRange(context: EtcdContext, range: Range): Promise<RangeParts | null> {
  // Current keys are counted up front. Planning derives the count at a past revision from that.
  const current = await ask(context, countOf({ ...range, revision: null }), { serializable: true });
  const { revision } = current;
  const count = range.revision === null ? current.count : null;
  return rangeParts(context, range, { revision, count, header: headerOf(context, revision) });
}

async function planLargeTxn(context: EtcdContext, txn: Txn): Promise<Parts | null> {
  // A count-only copy of the transaction determines the branch and the revision.
  const result = await ask(context, countsOf(txn), { serializable: true });
  return txnParts(context, txn, { result, header: headerOf(context, result.revision) });
}

type RangeParts = readonly [header: Uint8Array, keys: RangePlan, totals: Uint8Array];

interface RangeAt extends Pick<RangeResult, 'revision'> {
  readonly count: number | null;
  readonly header: Draft<ResponseHeader>;
}

/** @throws GrpcError (rejects) when the revision that was asked for is compacted. */
async function rangeParts(
  context: EtcdContext,
  range: Range,
  { revision, count, header }: RangeAt,
): Promise<RangeParts | null> {
  const plan = await planRange(context, range, { revision: range.revision ?? revision, count });
  if (plan === null && range.revision !== null) throw errorOf({ code: 'COMPACTED', message: '' });
  if (plan === null) return null;
  const { more, count: counted } = plan;
  return [RANGE_RESPONSE.encode({ header }), plan, RANGE_RESPONSE.encode({ more, count: counted })];
}

async function txnParts(
  context: EtcdContext,
  txn: Txn,
  { result, header }: { readonly result: TxnResult; readonly header: Draft<ResponseHeader> },
): Promise<Parts | null> {
  const { succeeded, results } = result;
  const parts: Parts[number][] = [TXN_RESPONSE.encode({ header, succeeded })];
  for (const [i, operation] of (succeeded ? txn.success : txn.failure).entries()) {
    const response = await operationParts(context, operation, results[i]);
    if (response === null) return null;
    for (const part of nested(RESPONSES, response)) parts.push(part);
  }
  return parts;
}

/** Fields of TxnResponse, and of ResponseOp. */
const RESPONSES = 3;
const RESPONSE_RANGE = 1;
const RESPONSE_TXN = 4;

async function operationParts(
  context: EtcdContext,
  operation: TxnOperation,
  result: TxnResult['results'][number] | undefined,
): Promise<Parts | null> {
  if (operation.type === 'range' && result?.type === 'range') {
    const { revision, count } = result;
    const header = innerHeader(revision);
    const parts = await rangeParts(context, operation, { revision, count, header });
    return parts === null ? null : nested(RESPONSE_RANGE, parts);
  }
  if (operation.type === 'txn' && result?.type === 'txn') {
    const parts = await txnParts(context, operation, { result, header: {} });
    return parts === null ? null : nested(RESPONSE_TXN, parts);
  }
  throw new Error(`a read-only transaction contains a ${operation.type}`);
}

function countOf({ type, range, revision }: Range): Range {
  return { type, range, revision, limit: null, keysOnly: false, countOnly: true };
}

function countsOf(txn: Txn): Txn {
  const counts = (operations: readonly TxnOperation[]): TxnOperation[] =>
    operations.map((operation) => {
      if (operation.type === 'range') return countOf(operation);
      return operation.type === 'txn' ? countsOf(operation) : operation;
    });
  return { ...txn, success: counts(txn.success), failure: counts(txn.failure) };
}
