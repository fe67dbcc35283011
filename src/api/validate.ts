import { bytesKey } from '../lib/index.ts';
import type { Command, Compare, Operation, Query, Txn, TxnOperation } from './command.ts';
import { isInside, type KeyRange, overlaps } from './key-range.ts';
import { API_LIMITS } from './limits.ts';
import { isReadTxn, rowOf, stepRowOf } from './operations.ts';
import {
  invalid,
  type KeyLimit,
  LONG_KEYS,
  type Refusal,
  rangeBytes,
  TOO_LARGE,
  validateRange,
} from './validate-parts.ts';

/*
 * Stateless request validation. The Clerk runs it before taking a seq, and the server before
 * proposing. The state machine runs it again, so a request that bypassed both gets the same answer.
 * Error texts match etcd's where it has one, because its clients compare them.
 */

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
export function validateOperation(operation: Operation, limits = LONG_KEYS): Refusal | null {
  return operation.type === 'txn'
    ? validateTxn(operation, limits)
    : rowOf(operation).validate(operation, limits);
}

/** Null when the query is well-formed. */
export function validateQuery({ query }: Query): Refusal | null {
  switch (query.type) {
    case 'range':
      return validateRange(query.range, LONG_KEYS);
    case 'txn':
      return validateTxn(query, LONG_KEYS) ?? (isReadTxn(query) ? null : CHANGES_SOMETHING);
    case 'resolve':
      return query.seq > 0 ? null : invalid('seq counts from 1');
    case 'changes':
      if (query.from === 0) return invalid('revisions count from 1');
      if (query.waitMs > API_LIMITS.changesWaitMsMax) {
        return invalid(`changes are waited for at most ${API_LIMITS.changesWaitMsMax} ms`);
      }
      return validateRange(query.range, LONG_KEYS);
    case 'leaseTimeToLive':
    case 'leases':
      return null;
  }
}

// ── transactions ───────────────────────────────────────────────────────────────────────────────

/** Totals of a transaction, including nested ones. */
interface TxnTotals {
  readonly limits: KeyLimit;
  compares: number;
  success: number;
  failure: number;
  bytes: number;
}

function validateTxn(txn: Txn, limits: KeyLimit): Refusal | null {
  const totals: TxnTotals = { limits, compares: 0, success: 0, failure: 0, bytes: 0 };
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
    const refusal = validateRange(range, totals.limits);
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
  if (operation.type === 'txn') return validateTxnParts(operation, totals, depthLeft - 1);
  const row = stepRowOf(operation);
  totals.bytes += row.bytes(operation);
  return row.validate(operation, totals.limits);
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
  if (operation.type === 'txn') return writesOfBranches(operation);
  const writes: Writes = { keys: new Map(), deleted: [], filled: [] };
  for (const use of stepRowOf(operation).keys(operation)) {
    if (use.effect === 'sets') writes.keys.set(bytesKey(use.key), use.key);
    else if (use.effect === 'deletes') writes.deleted.push(use.range);
    else if (use.effect === 'fills') writes.filled.push(use.range);
  }
  return writes;
}

function writesOfBranches(txn: Txn): Writes | null {
  const success = writesOf(txn.success);
  const failure = writesOf(txn.failure);
  if (success === null || failure === null) return null;
  return {
    keys: new Map([...success.keys, ...failure.keys]),
    deleted: [...success.deleted, ...failure.deleted],
    filled: [...success.filled, ...failure.filled],
  };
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
