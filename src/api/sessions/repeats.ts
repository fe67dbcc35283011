import { decodeAnswer } from '../codec.ts';
import type { Answer, Operation, ResolveResult, TxnOperation } from '../command.ts';
import type { KeyRange } from '../key-range.ts';
import { stepRowOf, stepsOf } from '../operations.ts';

/* A named session keeps a hash with each answer, so that a repeat with other keys is noticed. */

const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

/**
 * FNV-1a of an operation's kinds of steps and their keys; 1 … 2^32 − 1. Values do not count,
 * because an honest repeat often has a new timestamp. Sessions store it, so it must not change.
 */
export function keysHashOf(operation: Operation): number {
  return withOperation(FNV_OFFSET, operation) >>> 0 || 1;
}

/** FNV-1a of a session's name. The state depends on it, so it must not change. */
export function nameHashOf(name: Uint8Array): number {
  return withKey(FNV_OFFSET, name) >>> 0;
}

function withOperation(before: number, operation: Operation | TxnOperation): number {
  let hash = before;
  const { type } = operation;
  for (let at = 0; at < type.length; at++) hash = mix(hash, type.charCodeAt(at));
  switch (operation.type) {
    case 'skip':
    case 'compact':
    case 'leaseGrant':
    case 'leaseKeepAlive':
    case 'leaseRevoke':
      return hash;
    case 'txn':
      for (const { range } of operation.compares) hash = withRange(hash, range);
      return stepsOf(operation).reduce(withOperation, mix(hash, operation.success.length));
    default:
      for (const use of stepRowOf(operation).keys(operation)) {
        hash = use.effect === 'sets' ? withKey(hash, use.key) : withRange(hash, use.range);
      }
      return hash;
  }
}

function withRange(hash: number, { from, to }: KeyRange): number {
  return to === null ? withKey(hash, from) : withKey(withKey(hash, from), to);
}

function withKey(before: number, key: Uint8Array): number {
  let hash = mix(before, key.length);
  for (let at = 0; at < key.length; at++) hash = mix(hash, key[at] as number);
  return hash;
}

function mix(hash: number, value: number): number {
  return Math.imul(hash ^ value, FNV_PRIME);
}

/** The answer to a command with `marksRepeat` whose seq has run. */
export function markedRepeat(answer: Uint8Array, keysHash: number): ResolveResult {
  return { type: 'resolve', state: 'executed', answer, keysHash };
}

/** Reverses `markedRepeat`. Any other answer comes back with the hash null. */
export function unmarked(given: Answer): { answer: Answer; keysHash: number | null } {
  if (given.type !== 'resolve' || given.answer === null) return { answer: given, keysHash: null };
  return { answer: decodeAnswer(given.answer), keysHash: given.keysHash ?? null };
}

/** A client of etcd's API gives a write up with this, because that API has no skip. */
export function isEmptyTxn(operation: Operation): boolean {
  if (operation.type !== 'txn') return false;
  return operation.compares.length + operation.success.length + operation.failure.length === 0;
}
