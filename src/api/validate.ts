import { bytesKey, compareBytes, EMPTY_BYTES } from '../lib/index.ts';
import type { Command, Compare, Operation, Put, Query, Txn, TxnOperation } from './command.ts';
import type { ErrorCode } from './errors.ts';
import { isInside, isSingleKey, type KeyRange, overlaps, prefixRange } from './key-range.ts';
import { API_LIMITS } from './limits.ts';
import { type Move, movedRange } from './steps.ts';

/*
 * Stateless request validation. The Clerk runs it before taking a seq, and the server before
 * proposing. The state machine runs it again, so a request that bypassed both gets the same answer.
 * Error texts match etcd's where it has one, because its clients compare them.
 */

/** Why a request is refused. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
}

const NO_KEY = invalid('key is not provided');
const KEY_TOO_LONG = invalid(`key is longer than ${API_LIMITS.keyBytesMax} bytes`);
const LEASE_PROVIDED = invalid('lease is provided');
const TTL_TOO_LARGE: Refusal = { code: 'LEASE_TTL_TOO_LARGE', message: 'too large lease TTL' };
const TOO_LARGE: Refusal = { code: 'TOO_LARGE', message: 'request is too large' };
const TOO_MANY_OPERATIONS = invalid('too many operations in txn request');
const TOO_DEEP = invalid('txn is nested too deep');
const CHANGES_SOMETHING = invalid('a transaction that changes something is no query');
const DUPLICATE_KEY = invalid('duplicate key given in txn request');

/** Null when the command is well-formed. The session reference is not looked at. */
export function validateCommand(command: Command): Refusal | null {
  switch (command.type) {
    case 'operation':
      return validateOperation(command.operation);
    case 'openSession':
      if (command.name.length > API_LIMITS.sessionNameBytesMax) {
        return invalid(`session name is longer than ${API_LIMITS.sessionNameBytesMax} bytes`);
      }
      if (command.nonce.length !== API_LIMITS.sessionNonceBytes) {
        return invalid(`nonce must have ${API_LIMITS.sessionNonceBytes} bytes`);
      }
      return null;
    case 'closeSession':
      return null;
  }
}

/** Null when the operation is well-formed. */
export function validateOperation(operation: Operation): Refusal | null {
  switch (operation.type) {
    case 'put':
      return validatePut(operation);
    case 'append':
      return validateWrite(operation.key, operation.value);
    case 'delete':
      return validateRange(operation.range);
    case 'txn':
      return validateTxn(operation);
    case 'leaseGrant':
      if (operation.lease === 0n) return invalid('lease id is not provided');
      return operation.ttlMs > API_LIMITS.leaseTtlMsMax ? TTL_TOO_LARGE : null;
    case 'leaseKeepAlive':
    case 'leaseRevoke':
    case 'compact':
    case 'skip':
      return null;
  }
}

/** Null when the query is well-formed. */
export function validateQuery({ query }: Query): Refusal | null {
  switch (query.type) {
    case 'range':
      return validateRange(query.range);
    case 'txn':
      return validateTxn(query) ?? (isReadTxn(query) ? null : CHANGES_SOMETHING);
    case 'resolve':
      return query.seq > 0 ? null : invalid('seq counts from 1');
    case 'changes':
      if (query.from === 0) return invalid('revisions count from 1');
      if (query.waitMs > API_LIMITS.changesWaitMsMax) {
        return invalid(`changes are waited for at most ${API_LIMITS.changesWaitMsMax} ms`);
      }
      return validateRange(query.range);
    case 'leaseTimeToLive':
    case 'leases':
      return null;
  }
}

function validatePut(put: Put): Refusal | null {
  const refusal = validateWrite(put.key, put.value);
  if (refusal !== null) return refusal;
  if (put.ignoreValue === true && put.value.length > 0) return invalid('value is provided');
  return put.ignoreLease === true && put.lease !== undefined ? LEASE_PROVIDED : null;
}

function validateWrite(key: Uint8Array, value: Uint8Array): Refusal | null {
  if (key.length === 0) return NO_KEY;
  if (key.length > API_LIMITS.keyBytesMax) return KEY_TOO_LONG;
  return key.length + value.length > API_LIMITS.requestBytesMax ? TOO_LARGE : null;
}

/**
 * An empty key is invalid, except as the start of a range, where it means "from the first key". A
 * bound may be one byte longer than a key, because paging resumes at the last key + a zero byte.
 */
function validateRange(range: KeyRange): Refusal | null {
  const { keyBytesMax } = API_LIMITS;
  if (isSingleKey(range)) {
    if (range.from.length === 0) return NO_KEY;
    return range.from.length > keyBytesMax ? KEY_TOO_LONG : null;
  }
  const longest = Math.max(range.from.length, range.to?.length ?? 0);
  return longest > keyBytesMax + 1 ? KEY_TOO_LONG : null;
}

function validateMove(move: Move): Refusal | null {
  const { range, stripBytes, to, limit } = move;
  const { keyBytesMax, moveKeysMax } = API_LIMITS;
  const refusal = to.length > keyBytesMax ? KEY_TOO_LONG : validateRange(range);
  if (refusal !== null) return refusal;
  if (limit < 1 || limit > moveKeysMax) {
    return invalid(`a move takes 1 to ${moveKeysMax} keys, not ${limit}`);
  }
  const end = prefixRange(range.from.subarray(0, stripBytes)).to;
  const isBounded = end === null || (range.to !== null && compareBytes(range.to, end) <= 0);
  if (stripBytes > range.from.length || !isBounded) {
    return invalid('the keys of the span share no prefix to replace: name one with "strip"');
  }
  return overlaps(range, movedRange(move)) ? invalid('the target overlaps the moved span') : null;
}

/** The key bytes that a request spends on a range: the end of a single key is implied. */
function rangeBytes(range: KeyRange): number {
  return range.from.length + (range.to === null || isSingleKey(range) ? 0 : range.to.length);
}

// ── transactions ───────────────────────────────────────────────────────────────────────────────

/** Totals of a transaction, including nested ones. */
interface TxnTotals {
  compares: number;
  success: number;
  failure: number;
  bytes: number;
}

/** True if the transaction contains only ranges and read-only transactions. */
export function isReadTxn({ success, failure }: Txn): boolean {
  return [...success, ...failure].every(
    (operation) => operation.type === 'range' || (operation.type === 'txn' && isReadTxn(operation)),
  );
}

function validateTxn(txn: Txn): Refusal | null {
  const totals: TxnTotals = { compares: 0, success: 0, failure: 0, bytes: 0 };
  const refusal = validateTxnParts(txn, totals, API_LIMITS.txnDepthMax);
  if (refusal !== null) return refusal;
  if (totals.bytes > API_LIMITS.requestBytesMax) return TOO_LARGE;
  const unique = writesOf(txn.success) !== null && writesOf(txn.failure) !== null;
  return unique ? null : DUPLICATE_KEY;
}

/** Adds the transaction to `totals` and validates each of its parts. */
function validateTxnParts(txn: Txn, totals: TxnTotals, depthLeft: number): Refusal | null {
  if (depthLeft === 0) return TOO_DEEP;
  totals.compares += txn.compares.length;
  totals.success += txn.success.length;
  totals.failure += txn.failure.length;
  const most = Math.max(totals.compares, totals.success, totals.failure);
  if (most > API_LIMITS.txnOperationsMax) return TOO_MANY_OPERATIONS;
  for (const { range, relation, operand } of txn.compares) {
    if (operand.target === 'unchangedSince' && relation !== 'equal') {
      return invalid('unchangedSince takes no relation');
    }
    totals.bytes += rangeBytes(range) + operandBytes(operand);
    const refusal = validateRange(range);
    if (refusal !== null) return refusal;
  }
  for (const operations of [txn.success, txn.failure]) {
    for (const operation of operations) {
      const refusal = validateTxnOperation(operation, totals, depthLeft);
      if (refusal !== null) return refusal;
    }
  }
  return null;
}

function validateTxnOperation(
  operation: TxnOperation,
  totals: TxnTotals,
  depthLeft: number,
): Refusal | null {
  switch (operation.type) {
    case 'put':
      totals.bytes += operation.key.length + operation.value.length;
      return validatePut(operation);
    case 'append':
      totals.bytes += operation.key.length + operation.value.length;
      return validateWrite(operation.key, operation.value);
    case 'delete':
    case 'range':
      totals.bytes += rangeBytes(operation.range);
      return validateRange(operation.range);
    case 'increment':
      totals.bytes += operation.key.length;
      return validateWrite(operation.key, EMPTY_BYTES);
    case 'move':
      totals.bytes += rangeBytes(operation.range) + operation.to.length;
      return validateMove(operation);
    case 'txn':
      return validateTxnParts(operation, totals, depthLeft - 1);
  }
}

function operandBytes(operand: Compare['operand']): number {
  return operand.target === 'value' ? operand.value.length : 0;
}

/** The keys that a list of operations may write, and the ranges that it may delete. */
interface Writes {
  readonly keys: Map<string, Uint8Array>;
  readonly deleted: KeyRange[];
  /** Targets of moves: no other operation may write there. */
  readonly filled: KeyRange[];
}

/**
 * Null if two operations may write the same key: two puts or appends, or one inside a deleted
 * range. Two deletes may overlap. The branches of a nested transaction may write the same keys,
 * because only one runs. Unlike etcd, this also refuses a put and a delete of one key in two
 * sibling transactions.
 */
function writesOf(operations: readonly TxnOperation[]): Writes | null {
  const all: Writes = { keys: new Map(), deleted: [], filled: [] };
  for (const operation of operations) {
    const one = writesOfOne(operation);
    if (one === null || overlap(all, one)) return null;
    for (const [name, key] of one.keys) all.keys.set(name, key);
    for (const range of one.deleted) all.deleted.push(range);
    for (const range of one.filled) all.filled.push(range);
  }
  return all;
}

function writesOfOne(operation: TxnOperation): Writes | null {
  switch (operation.type) {
    case 'put':
    case 'append':
    case 'increment':
      return { keys: new Map([[bytesKey(operation.key), operation.key]]), deleted: [], filled: [] };
    case 'move':
      return { keys: new Map(), deleted: [operation.range], filled: [movedRange(operation)] };
    case 'delete':
      return { keys: new Map(), deleted: [operation.range], filled: [] };
    case 'range':
      return { keys: new Map(), deleted: [], filled: [] };
    case 'txn': {
      const success = writesOf(operation.success);
      const failure = writesOf(operation.failure);
      if (success === null || failure === null) return null;
      return {
        keys: new Map([...success.keys, ...failure.keys]),
        deleted: [...success.deleted, ...failure.deleted],
        filled: [...success.filled, ...failure.filled],
      };
    }
  }
}

function overlap(a: Writes, b: Writes): boolean {
  for (const name of b.keys.keys()) if (a.keys.has(name)) return true;
  return hitsRanges(a, b) || hitsRanges(b, a);
}

function hitsRanges(a: Writes, { deleted, filled }: Writes): boolean {
  if (anyInside(a.keys, deleted) || anyInside(a.keys, filled)) return true;
  return filled.some((target) => [...a.deleted, ...a.filled].some((one) => overlaps(one, target)));
}

function anyInside(keys: ReadonlyMap<string, Uint8Array>, ranges: readonly KeyRange[]): boolean {
  if (ranges.length === 0) return false;
  for (const key of keys.values()) {
    if (ranges.some((range) => isInside(key, range))) return true;
  }
  return false;
}

function invalid(message: string): Refusal {
  return { code: 'INVALID_ARGUMENT', message };
}
