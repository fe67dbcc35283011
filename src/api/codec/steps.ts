import { EMPTY_BYTES, type ProtoReader, type ProtoWriter } from '../../lib/index.ts';
import type { KeyValue } from '../command.ts';
import { keyRange } from '../key-range.ts';
import type { Increment, IncrementResult, Move, MoveResult } from '../steps.ts';
import { readKeyValue } from './key-value.ts';
import { writeKeyRange } from './operation.ts';

export function writeIncrement(writer: ProtoWriter, field: number, step: Increment): void {
  const start = writer.begin(field);
  writer.bytes(1, step.key);
  writer.uint64(2, BigInt(step.by));
  writer.fixed64(3, step.lease ?? 0n);
  writer.end(start);
}

export function readIncrement(reader: ProtoReader): Increment {
  let key = EMPTY_BYTES;
  let by = 0;
  let lease = 0n;
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes();
    else if (reader.field === 2) by = readSigned(reader);
    else if (reader.field === 3) lease = reader.fixed64();
    else reader.skip();
  }
  return { type: 'increment', key, by, ...(lease !== 0n && { lease }) };
}

export function readIncrementResult(reader: ProtoReader): IncrementResult {
  let revision = 0;
  let value = 0;
  while (reader.next()) {
    if (reader.field === 1) revision = reader.uint();
    else if (reader.field === 2) value = readSigned(reader);
    else reader.skip();
  }
  return { type: 'increment', revision, value };
}

function readSigned(reader: ProtoReader): number {
  const value = Number(BigInt.asIntN(64, reader.uint64()));
  if (!Number.isSafeInteger(value)) throw reader.error('integer beyond 2^53');
  return value;
}

export function writeMove(writer: ProtoWriter, field: number, step: Move): void {
  const start = writer.begin(field);
  writeKeyRange(writer, step.range);
  writer.uint(3, step.stripBytes);
  writer.bytes(4, step.to);
  writer.uint(5, step.limit);
  writer.fixed64(6, step.lease ?? 0n);
  writer.end(start);
}

export function readMove(reader: ProtoReader): Move {
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  let stripBytes = 0;
  let to = EMPTY_BYTES;
  let limit = 0;
  let lease = 0n;
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes();
    else if (reader.field === 2) rangeEnd = reader.bytes();
    else if (reader.field === 3) stripBytes = reader.uint();
    else if (reader.field === 4) to = reader.bytes();
    else if (reader.field === 5) limit = reader.uint();
    else if (reader.field === 6) lease = reader.fixed64();
    else reader.skip();
  }
  const range = keyRange(key, rangeEnd);
  return { type: 'move', range, stripBytes, to, limit, ...(lease !== 0n && { lease }) };
}

export function readMoveResult(reader: ProtoReader): MoveResult {
  let revision = 0;
  const kvs: KeyValue[] = [];
  while (reader.next()) {
    if (reader.field === 1) revision = reader.uint();
    else if (reader.field === 2) kvs.push(reader.message(readKeyValue));
    else reader.skip();
  }
  return { type: 'move', revision, kvs };
}
