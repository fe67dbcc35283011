import {
  type Compare,
  isSingleKey,
  ownedKeyValue,
  type Txn,
  type TxnOperation,
  type TxnOperationResult,
  type TxnResult,
} from '../../api/index.ts';
import { compareBytes, unreachable, type Work } from '../../lib/index.ts';
import type { Mvcc } from '../mvcc.ts';
import type { KeyRow } from '../rows.ts';
import { executeComputed } from './steps.ts';

/** The chosen branches of a transaction and all nested ones, decided before any write. */
interface Plan {
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

type Step = Exclude<TxnOperation, Txn> | { readonly type: 'nested'; readonly plan: Plan };

/**
 * Executes a well-formed transaction.
 * @throws KvError if a part is refused. The caller must then roll back the earlier writes.
 */
export function* executeTxn(mvcc: Mvcc, txn: Txn): Work<TxnResult> {
  const plan = yield* planTxn(mvcc, txn);
  if (operationsOf(plan) > 1) mvcc.tally.txns++;
  return yield* runPlan(mvcc, plan);
}

function operationsOf({ steps }: Plan): number {
  return steps.reduce(
    (sum, each) => sum + (each.type === 'nested' ? operationsOf(each.plan) : 1),
    0,
  );
}

function* planTxn(mvcc: Mvcc, txn: Txn): Work<Plan> {
  const succeeded = yield* holdAll(mvcc, txn.compares);
  const operations = succeeded ? txn.success : txn.failure;
  const steps: Step[] = [];
  for (const operation of operations) {
    if (operation.type !== 'txn') steps.push(operation);
    else steps.push({ type: 'nested', plan: yield* planTxn(mvcc, operation) });
  }
  return { succeeded, steps };
}

function* runPlan(mvcc: Mvcc, plan: Plan): Work<TxnResult> {
  const results: TxnOperationResult[] = [];
  for (const step of plan.steps) {
    if (mvcc.shouldPause()) yield;
    const preparation = mvcc.preparationOf(step);
    if (preparation !== null) yield* preparation;
    results.push(yield* runStep(mvcc, step));
  }
  return { type: 'txn', revision: mvcc.visibleRevision, succeeded: plan.succeeded, results };
}

function* runStep(mvcc: Mvcc, step: Step): Work<TxnOperationResult> {
  switch (step.type) {
    case 'put':
      return mvcc.put(step);
    case 'append':
      return mvcc.append(step);
    case 'delete':
      return yield* mvcc.delete(step);
    case 'range': {
      const result = yield* mvcc.range(step);
      // Copy the views, because later operations may change their table.
      return { ...result, kvs: result.kvs.map(ownedKeyValue) };
    }
    case 'nested':
      return yield* runPlan(mvcc, step.plan);
    default:
      return yield* executeComputed(mvcc, step);
  }
}

// ── compares ───────────────────────────────────────────────────────────────────────────────────

const MISSING: KeyRow = {
  createRevision: 0,
  modRevision: 0,
  modSub: 0,
  version: 0,
  lease: null,
};

function* holdAll(mvcc: Mvcc, compares: readonly Compare[]): Work<boolean> {
  for (const compare of compares) {
    if (mvcc.shouldPause()) yield;
    if (!(yield* holds(mvcc, compare))) return false;
  }
  return true;
}

/**
 * True if the condition holds for every key of the range. An empty range acts as one key whose
 * numbers are all zero, so `createRevision equal 0` tests absence. A value compare then fails.
 */
function* holds(mvcc: Mvcc, compare: Compare): Work<boolean> {
  const { range, operand } = compare;
  if (operand.target === 'unchangedSince' && (yield* mvcc.mayHaveLost(range, operand.value))) {
    return false;
  }
  if (isSingleKey(range)) {
    const row = mvcc.find(range.from);
    return row === null ? holdsForMissing(mvcc, compare) : holdsFor(mvcc, compare, row);
  }
  let empty = true;
  for (const { row } of mvcc.keys(range)) {
    if (mvcc.shouldPause()) yield;
    empty = false;
    if (!holdsFor(mvcc, compare, row)) return false;
  }
  return empty ? holdsForMissing(mvcc, compare) : true;
}

function holdsForMissing(mvcc: Mvcc, compare: Compare): boolean {
  return compare.operand.target !== 'value' && holdsFor(mvcc, compare, MISSING);
}

function holdsFor(mvcc: Mvcc, { operand, relation }: Compare, row: KeyRow): boolean {
  const order = orderOf(mvcc, operand, row);
  switch (relation) {
    case 'equal':
      return order === 0;
    case 'notEqual':
      return order !== 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    default:
      return unreachable(relation);
  }
}

/** Compares the key with the operand: negative, 0 or positive. Leases compare as int64. */
function orderOf(mvcc: Mvcc, operand: Compare['operand'], row: KeyRow): number {
  switch (operand.target) {
    case 'value':
      return compareBytes(mvcc.valueOf(row), operand.value);
    case 'lease': {
      const lease = BigInt.asIntN(64, row.lease ?? 0n);
      const other = BigInt.asIntN(64, operand.value);
      return lease < other ? -1 : lease > other ? 1 : 0;
    }
    case 'unchangedSince':
      return Math.max(0, row.modRevision - operand.value);
    default:
      return row[operand.target] - operand.value;
  }
}
