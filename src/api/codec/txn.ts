import { EMPTY_BYTES, type ProtoReader, type ProtoWriter, unreachable } from '../../lib/index.ts';
import type { Compare, Txn, TxnOperation } from '../command.ts';
import { keyRange } from '../key-range.ts';
import { API_LIMITS } from '../limits.ts';
import { APPEND, DELETE, PUT, RANGE } from './operation.ts';
import { COMPUTED_STEPS } from './steps.ts';
import { type Codec, OneOf, writeInner } from './tables.ts';
import { writeKeyRange } from './writing.ts';

/** An outermost transaction. Written by hand, because its parts are counted while they are read. */
export const TXN: Codec<Txn> = {
  read: (reader) => readTxn(reader, { items: TXN_ITEMS_MAX, depth: API_LIMITS.txnDepthMax }),
  write: writeTxn,
};

const NESTED_FIELD = 5;

const STEP = new OneOf<TxnOperation>('transaction operation', {
  put: [1, PUT],
  append: [2, APPEND],
  delete: [3, DELETE],
  range: [4, RANGE],
  txn: [NESTED_FIELD, TXN],
  ...COMPUTED_STEPS,
});

const RELATIONS = ['equal', 'notEqual', 'greater', 'less'] as const;

function writeCompare(writer: ProtoWriter, compare: Compare): void {
  const start = writer.begin(1);
  writeKeyRange(writer, compare.range);
  writer.uint(3, RELATIONS.indexOf(compare.relation));
  const operand = compare.operand;
  switch (operand.target) {
    case 'version':
      writer.uintAlways(4, operand.value);
      break;
    case 'createRevision':
      writer.uintAlways(5, operand.value);
      break;
    case 'modRevision':
      writer.uintAlways(6, operand.value);
      break;
    case 'value':
      writer.bytesAlways(7, operand.value);
      break;
    case 'lease':
      writer.fixed64Always(8, operand.value);
      break;
    case 'unchangedSince':
      writer.uintAlways(9, operand.value);
      break;
    default:
      unreachable(operand);
  }
  writer.end(start);
}

function readCompare(reader: ProtoReader): Compare {
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  let relation: Compare['relation'] | undefined = 'equal';
  let operand: Compare['operand'] | null = null;
  while (reader.next()) {
    switch (reader.field) {
      case 1:
        key = reader.bytes();
        break;
      case 2:
        rangeEnd = reader.bytes();
        break;
      case 3:
        relation = RELATIONS[reader.uint()];
        if (relation === undefined) throw reader.error('unknown relation');
        break;
      case 4:
        operand = { target: 'version', value: reader.uint() };
        break;
      case 5:
        operand = { target: 'createRevision', value: reader.uint() };
        break;
      case 6:
        operand = { target: 'modRevision', value: reader.uint() };
        break;
      case 7:
        operand = { target: 'value', value: reader.bytes() };
        break;
      case 8:
        operand = { target: 'lease', value: reader.fixed64() };
        break;
      case 9:
        operand = { target: 'unchangedSince', value: reader.uint() };
        break;
      default:
        reader.skip();
    }
  }
  if (operand === null) throw reader.error('compare without operand');
  return { range: keyRange(key, rangeEnd), relation, operand };
}

/** The room left in a Txn that is being read, nested ones included. */
interface TxnBudget {
  /** Compares and operations. */
  items: number;
  /** Transactions inside this one. */
  depth: number;
}

/** All three lists together; the finer bound of each is `validateOperation`'s. */
const TXN_ITEMS_MAX = 3 * API_LIMITS.txnOperationsMax;

function writeTxn(writer: ProtoWriter, txn: Txn): void {
  for (const compare of txn.compares) writeCompare(writer, compare);
  for (const operation of txn.success) writeInner(writer, 2, STEP, operation);
  for (const operation of txn.failure) writeInner(writer, 3, STEP, operation);
}

function readTxn(reader: ProtoReader, budget: TxnBudget): Txn {
  const compares: Compare[] = [];
  const success: TxnOperation[] = [];
  const failure: TxnOperation[] = [];
  const readOperation = (fields: ProtoReader): TxnOperation => readTxnOperation(fields, budget);
  if (--budget.depth < 0) throw reader.error('transactions nested too deep');
  while (reader.next()) {
    switch (reader.field) {
      case 1:
        spend(reader, budget);
        compares.push(reader.message(readCompare));
        break;
      case 2:
        spend(reader, budget);
        success.push(reader.message(readOperation));
        break;
      case 3:
        spend(reader, budget);
        failure.push(reader.message(readOperation));
        break;
      default:
        reader.skip();
    }
  }
  budget.depth++;
  return { type: 'txn', compares, success, failure };
}

function spend(reader: ProtoReader, budget: TxnBudget): void {
  if (--budget.items < 0) throw reader.error('transaction of too many parts');
}

function readTxnOperation(reader: ProtoReader, budget: TxnBudget): TxnOperation {
  let body: TxnOperation | null = null;
  while (reader.next()) {
    if (reader.field === NESTED_FIELD) body = reader.message((fields) => readTxn(fields, budget));
    else body = STEP.readField(reader) ?? body;
  }
  if (body === null) throw reader.error('transaction operation without body');
  return body;
}
