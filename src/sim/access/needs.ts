import type { KeyRange, Operation, Query, Txn, TxnOperation } from '../../api/index.ts';
import { bytesKey } from '../../lib/index.ts';
import type { Need } from './rights.ts';

/** Returns the keys attached to a lease at the current log position. */
export type KeysOfLease = (lease: bigint) => Iterable<string>;

/** The rights that etcd requires for a command, including all nested transaction branches. */
export function needsOf(operation: Operation | TxnOperation, keysOf: KeysOfLease): Need[] {
  switch (operation.type) {
    case 'range':
      return [reading(operation.range)];
    case 'put': {
      const range = oneKey(operation.key);
      const needs: Need[] = [{ access: 'write', ...range }];
      if (operation.prevKv) needs.push({ access: 'read', ...range });
      if (operation.lease !== undefined) needs.push(...writingAll(keysOf(operation.lease)));
      return needs;
    }
    case 'append':
      return [{ access: 'write', ...oneKey(operation.key) }];
    case 'delete': {
      const range = spanOf(operation.range);
      const needs: Need[] = [{ access: 'write', ...range }];
      if (operation.prevKv) needs.push({ access: 'read', ...range });
      return needs;
    }
    case 'txn':
      return needsOfTxn(operation, keysOf);
    case 'compact':
      return ['root'];
    case 'leaseRevoke':
    case 'leaseKeepAlive':
      return writingAll(keysOf(operation.lease));
    case 'leaseGrant':
    case 'skip':
      return [];
    default:
      throw new Error(`simulated users send no ${operation.type}`);
  }
}

/** The rights for a query about keys. Null for other queries. */
export function needsOfQuery(query: Query['query']): Need[] | null {
  switch (query.type) {
    case 'range':
    case 'changes':
      return [reading(query.range)];
    case 'txn':
      return needsOfTxn(query, () => []);
    default:
      return null;
  }
}

function needsOfTxn({ compares, success, failure }: Txn, keysOf: KeysOfLease): Need[] {
  return [
    ...compares.map(({ range }) => reading(range)),
    ...[...success, ...failure].flatMap((step) => needsOf(step, keysOf)),
  ];
}

/** The right to read one key. */
export function readingKey(key: string): Need {
  return { access: 'read', from: key, to: `${key}\0` };
}

/** The rights for all comparisons and reads of a transaction, in both branches. */
export function readsOf({ compares, success, failure }: Txn): Need[] {
  const ofSteps = [...success, ...failure].flatMap((step) => {
    if (step.type === 'txn') return readsOf(step);
    return step.type === 'range' ? [reading(step.range)] : [];
  });
  return [...compares.map(({ range }) => reading(range)), ...ofSteps];
}

function writingAll(keys: Iterable<string>): Need[] {
  return [...keys].map((key) => ({ access: 'write', from: key, to: `${key}\0` }));
}

function reading(range: KeyRange): Need {
  return { access: 'read', ...spanOf(range) };
}

function oneKey(key: Uint8Array): { from: string; to: string } {
  return { from: bytesKey(key), to: `${bytesKey(key)}\0` };
}

function spanOf({ from, to }: KeyRange): { from: string; to: string | null } {
  return { from: bytesKey(from), to: to === null ? null : bytesKey(to) };
}
